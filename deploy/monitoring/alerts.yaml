# Alert rules for Prometheus, for nodes that are scraped as the job "starling" (see prometheus.yaml).
# alerts_test.yaml tests them: promtool test rules deploy/monitoring/alerts_test.yaml
# The annotation `runbook` says what to do. Type its commands on the host of the instance in the alert.
groups:
  - name: starling
    rules:
      # ---- members
      - alert: NodeDown
        expr: up{job="starling"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Prometheus has not reached this node for two minutes.
          runbook: |
            Either the daemon does not run, or Prometheus cannot reach the host.
            On the host, type: systemctl status starlingd; journalctl -u starlingd -n 50
            Worry if the daemon does not run: applications on that host can neither read nor write.

      - alert: NodeNotReady
        expr: starling_ready == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not been ready for 30 minutes"
          description: The node is still in its first sync, or the other members have forgotten it.
          runbook: |
            To see the reason and the progress, type: starling doctor
            A first sync over a slow link can take hours. Worry if the number of records does not grow.

      - alert: PeerUnreachable
        expr: sum without (state) (starling_members{state=~"dead|left"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not hear all other members"
          description: "For five minutes, {{ $value }} members have not answered this node, nor any member that it reaches."
          runbook: |
            Some host is switched off, or its network does not work.
            To see which member, and the reason if it refuses the connection, type: starling members
            Each host must reach another one on TCP port 7381. Which of the two connects does not matter.
            All nodes go on serving applications. Worry if the member stays away for days: deletes are kept until then.
            Only if that host is gone for good, type: starling cluster forget NODE

      - alert: NotConverging
        expr: starling_members_equal < ignoring (state) (starling_members{state="alive"} - 1)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} and a reachable member differ, or are not compared"
          description: "For ten minutes, only {{ $value }} of the peers that are alive have had the data of this node."
          runbook: |
            Repair normally makes reachable nodes equal within seconds. After a long outage it may take longer.
            To see the peer and the cause, type: starling doctor
            To see the keys, and whether their number falls, type: starling diff NODE
            Check for a frozen node (starling node thaw ends that) and for a full disk.
            Worry if the number of keys does not fall.

      - alert: NodeFrozen
        expr: starling_frozen == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has been frozen for an hour"
          description: Replication on this node was stopped by "starling node freeze" and has not been resumed.
          runbook: |
            The node neither sends nor receives writes, also after a restart.
            When the reason for that is over, type: starling node thaw

      - alert: ClockSkew
        expr: starling_clock_offset_max_seconds > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clocks of {{ $labels.instance }} and a peer differ by {{ $value | humanizeDuration }}"
          description: The clocks of two hosts have differed by more than a quarter of a second for five minutes.
          runbook: |
            Of two writes to one key the later one wins, so a wrong clock makes the wrong write win.
            To see the offset of each peer, type: starling members
            If all peers are off by the same amount, the clock of this host is wrong.
            On the host with the wrong clock, check NTP: timedatectl timesync-status, or chronyc tracking

      - alert: ClocksApart
        expr: starling_members_apart > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The times of {{ $labels.instance }} and a member are more than 10 minutes apart"
          description: Both nodes accept writes, but their data cannot converge, and no deletes are purged.
          runbook: |
            To see which member it is, type: starling doctor
            Check both hosts, and correct the wrong date: timedatectl status
            If the nodes stay apart, see: starling node clock --help

      - alert: DuplicateId
        expr: >-
          increase(starling_same_stamp_conflicts_total[1h]) > 0
          or sum without (reason) (increase(starling_foreign_frames_total{reason="own_id"}[1h])) > 0
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has met another node with its id, or two records with one stamp"
          description: In the last hour this node found an id or a stamp that was used twice.
          runbook: |
            Probably the data directory of a node was copied, and both copies run.
            The nodes notice that and take new ids by themselves. The log says when and why:
            journalctl -u starlingd | grep "under a new id"
            To see the ids of all members, type: starling members
            Worry if it happens again. Never start a host from the disk image of another one that has run starlingd.

      # ---- deletes
      - alert: HorizonHeld
        expr: >-
          starling_horizon_held_seconds * on (job, instance) group_left (peer) starling_horizon_held_by_info > 6 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} keeps {{ $labels.instance }} from purging deletes"
          description: "Deletes have waited for this member for {{ $value | humanizeDuration }}."
          runbook: |
            A delete is kept until every member has it, and this member has not confirmed that it has all of them.
            To see how many deletes wait, type: starling status
            What helps depends on the cause: starling status names it.
            This costs disk space only. Worry when the alert TombstonesGrowing fires, too.

      - alert: TombstonesGrowing
        expr: min_over_time(starling_dead_bytes[10m]) > 2 * starling_keep_deletes_bytes and delta(starling_dead_bytes[1h]) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps more and more deletes"
          description: "For an hour, tombstones and expired values have taken over twice keep_deletes_bytes, and they keep growing."
          runbook: |
            Beyond keep_deletes_bytes, the oldest deletes are normally purged within minutes. Here something prevents that.
            To see the member that is being waited for, type: starling status
            Then do what the runbook of HorizonHeld says.
            Worry if the disk fills up: the dashboard shows its free space.

      - alert: RescuedRecordsWait
        expr: starling_rescued_records > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has records that need your decision"
          description: "{{ $value }} records were set aside, and are not replicated."
          runbook: |
            The other members may have deleted these records, or a clock that was far ahead has stamped them.
            To see them, type: starling conflicts rescue list
            To write them again, type: starling conflicts rescue apply KEY, or apply --all
            To give them up, type: starling conflicts rescue discard KEY, or discard --all
            There is no hurry: they are kept until you decide.

      # ---- data
      - alert: CorruptRecord
        expr: increase(starling_corrupt_records_total[1h]) > 0 or starling_store_files_in_quarantine > 0
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found damaged data"
          description: A record failed its checksum in the last hour, or a damaged file of the store was set aside.
          runbook: |
            The node does not serve damaged records, and fetches good copies from its peers.
            The cause is usually a failing disk or failing memory. Type: journalctl -k | grep -i error
            To check all records now, type: starling node verify
            Worry if it happens again: replace the disk.
            After that, delete the folder "quarantine" in the data directory and restart the daemon to end this alert.

      - alert: PopsOverlap
        expr: max by (job) (starling_pop_overlaps) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} hosts may pop the same keys"
          description: If two hosts have workers for one queue, its jobs run twice.
          runbook: |
            To see the hosts, type: starling doctor
            Keep [resp] allow_pops on one of them. For lists whose items may be taken twice, use shared_pops.

      - alert: PopsRefused
        expr: increase(starling_resp_rejected_total{reason="pops"}[10m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses the pops of a worker"
          description: The worker gets no jobs, and its library may hide the error.
          runbook: |
            To see whether to stop the worker or to set [resp] allow_pops, type on that host: starling doctor

      - alert: RecordsLostBelowHorizon
        expr: increase(starling_lost_below_horizon_total[1h]) > 0
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} or a peer has lost records"
          description: "A peer sent {{ $value | humanize }} records that this node should have had for long."
          runbook: |
            One of the two nodes has lost data that it had stored. The records are back on this node.
            Look for the cause on both hosts: a failing disk, or files that were deleted or copied in the data directory.
            To check all records, type on both: starling node verify
            Worry if you find no cause.

      - alert: ConflictsMany
        expr: starling_conflicts_last_hour >= starling_conflict_alarm and starling_conflict_alarm > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen many lost writes"
          description: "In the last hour, {{ $value }} writes lost against writes of other nodes that had not seen them."
          runbook: |
            Several hosts write the same keys at the same time, and only one of the values remains.
            To see the keys and the lost values, type: starling conflicts list
            To write a lost value again, type: starling conflicts restore KEY
            Lasting remedy: let each host write keys of its own, for instance with its name in the key.
            The setting conflict_alarm holds the limit. After a long network outage, a single peak is normal.

      # ---- the host
      - alert: DiskFull
        expr: starling_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes because its disk is full"
          description: The disk with the data directory has less free space than the store needs to work.
          runbook: |
            Applications on this host can read and delete, but not write.
            Make room on the disk: df -h, then du -xsh /var/* | sort -h
            If Starling itself has filled it, delete keys on any node.
            The node accepts writes again by itself. It needs no restart.

      - alert: DiskNearlyFull
        expr: starling_disk_tight == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gets only deletes by repair because its disk is nearly full"
          description: The node leaves the remaining space to the writes of its applications.
          runbook: |
            The data of this node falls behind that of the others. If the disk fills further, writes are refused.
            Make room on the disk: df -h, then du -xsh /var/* | sort -h
            If Starling itself needs the space, see the runbook of TombstonesGrowing.

      - alert: LoopStalled
        expr: max_over_time(starling_loop_stall_seconds[5m]) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} makes its clients wait"
          description: "For ten minutes, all clients have repeatedly waited, at worst {{ $value | humanizeDuration }}."
          runbook: |
            While the daemon is busy with one thing, all clients of this host wait.
            Usually the host has too little processor time or memory. Type: top, and: vmstat 5
            Worry if applications report timeouts.

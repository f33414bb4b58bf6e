# Prometheus alerting rules for nodes scraped under the job name "starling" (see prometheus.yaml).
# alerts_test.yaml tests them: promtool test rules deploy/monitoring/alerts_test.yaml
# Each `runbook` annotation says what to do. Run its commands on the host named in the alert.
groups:
  - name: starling
    rules:
      # ---- members
      - alert: NodeDown
        expr: up{job="starling"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          description: Prometheus has been unable to reach this node for two minutes.
          runbook: |
            Either the daemon is not running, or Prometheus cannot reach the host.
            On the host, run: systemctl status starlingd; journalctl -u starlingd -n 50
            If the daemon is down, this is urgent, because applications on that host cannot read or write.

      - alert: NodeNotReady
        expr: starling_ready == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not been ready for 30 minutes"
          description: The node is still in its first sync, its time is wrong, or the other members have forgotten it.
          runbook: |
            To see the reason and the progress, run: starling doctor
            A first sync over a slow link can take hours. Investigate if the record count is not increasing.

      - alert: PeerUnreachable
        expr: sum without (state) (starling_members{state=~"dead|left"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach some members"
          description: "{{ $value }} members have been unreachable for five minutes, both directly and through other members."
          runbook: |
            A host is down or has lost its network connection.
            To see which member, and the reason if it refuses the connection, run: starling members
            Each host needs a connection to at least one other host on TCP port 7381, in either direction.
            All nodes continue to serve applications. Investigate if the member is offline for days, because deletes cannot be purged until it returns.
            Only if that host is gone for good, run: starling cluster forget NODE

      - alert: NotConverging
        expr: starling_members_equal < ignoring (state) (starling_members{state="alive"} - 1)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is out of sync with a reachable member, or cannot compare data with it"
          description: "For ten minutes, only {{ $value }} of the live peers have been in sync with this node."
          runbook: |
            Repair normally brings reachable nodes into sync within seconds. It can take longer after a long outage.
            To see the peer and the cause, run: starling doctor
            To see which keys differ, run: starling diff NODE
            Check for a full disk or a frozen node (resume it with starling node thaw).
            Investigate further if the number of differing keys is not going down.

      - alert: NodeFrozen
        expr: starling_frozen == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has been frozen for an hour"
          description: Replication on this node was stopped by "starling node freeze" and has not been resumed.
          runbook: |
            A frozen node does not send or receive writes, even after a restart.
            When you are ready to resume replication, run: starling node thaw

      - alert: ClockSkew
        expr: starling_clock_offset_max_seconds > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clocks of {{ $labels.instance }} and a peer differ by {{ $value | humanizeDuration }}"
          description: The clocks of two hosts have differed by more than a quarter of a second for five minutes.
          runbook: |
            When two writes to a key conflict, the later one wins, so an incorrect clock can make the wrong write win.
            To see the offset of each peer, run: starling members
            If all peers are off by the same amount, this host's clock is wrong.
            On the host with the wrong clock, check NTP: timedatectl timesync-status, or chronyc tracking

      - alert: ClocksApart
        expr: starling_members_apart > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The times of {{ $labels.instance }} and another member are more than a minute apart"
          description: Both nodes accept writes, but their data cannot converge, and no deletes are purged.
          runbook: |
            Both nodes raise this alert. To see whose clock is wrong, run: starling doctor
            If it says when the node will be in sync again, you only need to wait.
            Otherwise, check the date on both hosts and correct whichever is wrong: timedatectl status
            If the times still differ, see: starling node clock --help

      - alert: DuplicateId
        expr: >-
          increase(starling_same_stamp_conflicts_total[1h]) > 0
          or sum without (reason) (increase(starling_foreign_frames_total{reason="own_id"}[1h])) > 0
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} detected another node using its id, or two records with the same stamp"
          description: This node found a duplicate node id or stamp in the last hour.
          runbook: |
            The most likely cause is that a data directory was copied and both copies are running.
            The nodes detect this and switch to new ids automatically. The log shows when and why:
            journalctl -u starlingd | grep "under a new id"
            To see the ids of all members, run: starling members
            Investigate if it happens again. Never clone a host from a disk image on which starlingd has already run.

      # ---- deletes
      - alert: HorizonHeld
        expr: >-
          starling_horizon_held_seconds * on (job, instance) group_left (peer) starling_horizon_held_by_info > 6 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} is preventing {{ $labels.instance }} from purging deletes"
          description: "Deletes have waited for this member for {{ $value | humanizeDuration }}."
          runbook: |
            A delete is kept until every member has it, and this member has not confirmed that it has all of them.
            To see how many deletes are waiting, run: starling doctor
            The fix depends on the cause, and the same command suggests one.
            The only cost is disk space. This becomes urgent if TombstonesGrowing also fires.

      - alert: TombstonesGrowing
        expr: min_over_time(starling_dead_bytes[10m]) > 2 * starling_keep_deletes_bytes and delta(starling_dead_bytes[1h]) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Tombstones are accumulating on {{ $labels.instance }}"
          description: "Tombstones and expired values have used more than twice keep_deletes_bytes for an hour, and are still growing."
          runbook: |
            Once keep_deletes_bytes is exceeded, the oldest deletes are normally purged within minutes. Something is preventing that.
            To see which member is blocking the purge, run: starling doctor
            Then follow the HorizonHeld runbook.
            This is urgent if the disk is filling up. Check free space on the dashboard.

      - alert: RescuedRecordsWait
        expr: starling_rescued_records > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has records that need your decision"
          description: "{{ $value }} records were moved to the rescue list and are not being replicated."
          runbook: |
            The other members may have deleted these records, or they were written while a clock was far ahead.
            To see them, run: starling conflicts rescue list
            To write them again, run: starling conflicts rescue apply KEY, or apply --all
            To discard them, run: starling conflicts rescue discard KEY, or discard --all
            This is not urgent. The records are kept until you decide.

      # ---- data
      - alert: CorruptRecord
        expr: increase(starling_corrupt_records_total[1h]) > 0 or starling_store_files_in_quarantine > 0
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found damaged data"
          description: A record failed its checksum in the last hour, or a damaged store file was quarantined.
          runbook: |
            The node does not serve damaged records, and fetches good copies from its peers.
            The cause is usually a failing disk or failing memory. Run: journalctl -k | grep -i error
            To check all records now, run: starling node verify
            If it happens again, replace the disk.
            To clear this alert afterwards, delete "quarantine" from the data directory and restart the daemon.

      - alert: PopsOverlap
        expr: max by (job) (starling_pop_overlaps) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} hosts may pop the same keys"
          description: If two hosts have workers for one queue, its jobs run twice.
          runbook: |
            To see the hosts, run: starling doctor
            Set [queues] allow_pops on only one of them. Use shared_pops for lists where it is safe to pop an item twice.

      - alert: PopsRefused
        expr: increase(starling_resp_rejected_total{reason="pops"}[10m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is refusing pop commands from a worker"
          description: The worker is not receiving jobs, and its client library may be hiding the error.
          runbook: |
            To see whether to stop the worker or to set [queues] allow_pops, run on that host: starling doctor

      - alert: RecordsLostBelowHorizon
        expr: increase(starling_lost_below_horizon_total[1h]) > 0
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} or a peer has lost records"
          description: "A peer sent {{ $value | humanize }} old records that this node should already have had."
          runbook: |
            One of the two nodes lost data that it had stored. This node has now recovered the records.
            Look for the cause on both hosts: a failing disk, or files that were deleted or copied in the data directory.
            To check all records, run on both: starling node verify
            Treat this as serious if you cannot find a cause.

      - alert: ConflictsMany
        expr: starling_conflicts_last_hour >= starling_conflict_alarm and starling_conflict_alarm > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen many lost writes"
          description: "In the last hour, {{ $value }} writes lost to concurrent writes on other nodes."
          runbook: |
            Several hosts are writing the same keys concurrently, and only one value survives for each key.
            To see the keys and the lost values, run: starling conflicts list
            To write a lost value again, run: starling conflicts restore KEY
            To avoid conflicts, have each host write its own keys, for example by including the host name in the key.
            The conflict_alarm setting controls the threshold. A single spike after a long network outage is normal.

      # ---- satellites. Every member reports those of the whole cluster.
      - alert: SatellitesBehind
        expr: starling_satellites{state="behind"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports satellites that are connected, but not in sync"
          description: "For 30 minutes, at least one satellite has been behind. At present, there are {{ $value }}."
          runbook: |
            To see which ones, run: starling satellites list
            To see why, run on such a satellite: starling doctor
            A first download over a slow link can take hours. Other causes are a full disk and a wrong clock.

      - alert: SatellitesAway
        expr: starling_satellites{state="away"} > 0
        for: 24h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports satellites that are not connected to any member"
          description: "For a whole day, at least one satellite has been away. At present, there are {{ $value }}."
          runbook: |
            To see which ones, and their last contact, run: starling satellites list
            If such a host is running, its applications read old data. To see why, run there: starling doctor
            If it is permanently gone, run: starling satellites remove NAME

      # ---- the host
      - alert: DiskFull
        expr: starling_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is refusing writes because its disk is full"
          description: The disk that holds the data directory has less free space than the store needs to operate.
          runbook: |
            Applications on this host can read and delete, but not write.
            Free up disk space. To see what is using it, run: df -h, then du -xsh /var/* | sort -h
            If Starling itself has filled it, delete keys on any node.
            The node will start accepting writes again automatically, without a restart.

      - alert: DiskNearlyFull
        expr: starling_disk_low == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is low on disk space, so repair fetches only the records that fit"
          description: The node is reserving the remaining space for writes from its own applications.
          runbook: |
            This node will fall behind the others. If the disk continues to fill, it will refuse writes.
            Free up disk space. To see what is using it, run: df -h, then du -xsh /var/* | sort -h
            If Starling itself is using the space, see the TombstonesGrowing runbook.

      - alert: LoopStalled
        expr: max_over_time(starling_loop_stall_seconds[5m]) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The event loop on {{ $labels.instance }} is stalling"
          description: "Clients have been blocked repeatedly over the last ten minutes, for up to {{ $value | humanizeDuration }}."
          runbook: |
            While the daemon is busy with a single task, all clients on this host have to wait.
            The usual cause is a shortage of CPU or memory. Check with top and vmstat 5.
            This is urgent if applications are reporting timeouts.

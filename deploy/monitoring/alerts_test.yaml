# Tests of alerts.yaml: promtool test rules deploy/monitoring/alerts_test.yaml
# All series belong to one node, which is scraped once a minute. 5x60 is the value 5, and 60 times more.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: healthy
    interval: 1m
    input_series:
      - {series: 'up{job="starling", instance="a"}', values: '1x120'}
      - {series: 'starling_roster_members{job="starling", instance="a"}', values: '5x120'}
      - {series: 'starling_members{state="dead", job="starling", instance="a"}', values: '0x120'}
      - {series: 'starling_members{state="alive", job="starling", instance="a"}', values: '5x120'}
      - {series: 'starling_members_equal{job="starling", instance="a"}', values: '4x120'}
      - {series: 'starling_frozen{job="starling", instance="a"}', values: '0x120'}
      - {series: 'starling_clock_offset_max_seconds{job="starling", instance="a"}', values: '0.01x120'}
      - {series: 'starling_same_stamp_conflicts_total{job="starling", instance="a"}', values: '0x120'}
      - {series: 'starling_foreign_frames_total{reason="own_id", job="starling", instance="a"}', values: '0x120'}
      - {series: 'starling_foreign_frames_total{reason="tls", job="starling", instance="a"}', values: '0+1x120'}
      - {series: 'starling_dead_bytes{job="starling", instance="a"}', values: '300x120'}
      - {series: 'starling_keep_deletes_bytes{job="starling", instance="a"}', values: '50000x460'}
      - {series: 'starling_rescued_records{job="starling", instance="a"}', values: '0x120'}
      - {series: 'starling_corrupt_records_total{where="store", job="starling", instance="a"}', values: '0x120'}
      - {series: 'starling_store_files_in_quarantine{job="starling", instance="a"}', values: '0x120'}
      - {series: 'starling_lost_below_horizon_total{job="starling", instance="a"}', values: '0x120'}
      - {series: 'starling_conflicts_last_hour{job="starling", instance="a"}', values: '3x120'}
      - {series: 'starling_conflict_alarm{job="starling", instance="a"}', values: '100x120'}
      - {series: 'starling_disk_full{job="starling", instance="a"}', values: '0x120'}
      - {series: 'starling_disk_low{job="starling", instance="a"}', values: '0x120'}
      - {series: 'starling_loop_stall_seconds{job="starling", instance="a"}', values: '0.01x120'}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 2h}

  # Each value is at its threshold, or beyond it for less time than the alert waits.
  - name: just below the thresholds
    interval: 1m
    input_series:
      - {series: 'up{job="starling", instance="a"}', values: '1x58 0x1 1x360'}
      - {series: 'starling_roster_members{job="starling", instance="a"}', values: '5x420'}
      - {series: 'starling_members{state="dead", job="starling", instance="a"}', values: '0x55 1x4 0x360'}
      - {series: 'starling_members{state="alive", job="starling", instance="a"}', values: '5x420'}
      - {series: 'starling_members_equal{job="starling", instance="a"}', values: '4x50 3x9 4x360'}
      - {series: 'starling_frozen{job="starling", instance="a"}', values: '0x10 1x59 0x360'}
      - {series: 'starling_clock_offset_max_seconds{job="starling", instance="a"}', values: '0.25x420'}
      - {series: 'starling_members_apart{job="starling", instance="a"}', values: '0x59 1x3 0x357'}
      # The counters had these values before the last hour.
      - {series: 'starling_same_stamp_conflicts_total{job="starling", instance="a"}', values: '7x420'}
      - {series: 'starling_foreign_frames_total{reason="own_id", job="starling", instance="a"}', values: '7x420'}
      - {series: 'starling_corrupt_records_total{where="store", job="starling", instance="a"}', values: '7x420'}
      - {series: 'starling_lost_below_horizon_total{job="starling", instance="a"}', values: '7x420'}
      - {series: 'starling_horizon_held_seconds{job="starling", instance="a"}', values: '0+60x360'}
      - {series: 'starling_horizon_held_by_info{peer="edge-e", job="starling", instance="a"}', values: '1x360'}
      # Many deletes, but they are purged before an hour has passed.
      - {series: 'starling_dead_bytes{job="starling", instance="a"}', values: '0+9000x58 0+9000x58 0+9000x58 0x240'}
      - {series: 'starling_keep_deletes_bytes{job="starling", instance="a"}', values: '50000x460'}
      - {series: 'starling_rescued_records{job="starling", instance="a"}', values: '0x40 1x14 0x360'}
      - {series: 'starling_conflicts_last_hour{job="starling", instance="a"}', values: '99x420'}
      - {series: 'starling_conflict_alarm{job="starling", instance="a"}', values: '100x420'}
      - {series: 'starling_disk_full{job="starling", instance="a"}', values: '0x58 1x0 0x360'}
      - {series: 'starling_disk_low{job="starling", instance="a"}', values: '0x55 1x4 0x360'}
      # One long stall.
      - {series: 'starling_loop_stall_seconds{job="starling", instance="a"}', values: '1x50 30x0 1x360'}
    promql_expr_test:
      # The number of minutes in which any alert was firing.
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[7h])', eval_time: 7h}

  - name: conflict_alarm = 0 means never
    interval: 1m
    input_series:
      - {series: 'starling_conflicts_last_hour{job="starling", instance="a"}', values: '500x60'}
      - {series: 'starling_conflict_alarm{job="starling", instance="a"}', values: '0x60'}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 1h}

  # Everything goes wrong after an hour. The alerts follow, each after its time.
  - name: each alert fires
    interval: 1m
    input_series:
      - {series: 'up{job="starling", instance="a"}', values: '1x59 0x400'}
      - {series: 'starling_roster_members{job="starling", instance="a"}', values: '5x400'}
      - {series: 'starling_members{state="dead", job="starling", instance="a"}', values: '0x59 1x400'}
      - {series: 'starling_members{state="alive", job="starling", instance="a"}', values: '5x400'}
      - {series: 'starling_members_equal{job="starling", instance="a"}', values: '4x59 3x400'}
      - {series: 'starling_frozen{job="starling", instance="a"}', values: '0x59 1x400'}
      - {series: 'starling_clock_offset_max_seconds{job="starling", instance="a"}', values: '0.01x59 0.26x400'}
      - {series: 'starling_members_apart{job="starling", instance="a"}', values: '0x59 1x400'}
      - {series: 'starling_foreign_frames_total{reason="own_id", job="starling", instance="a"}', values: '0x59 1x400'}
      - {series: 'starling_horizon_held_seconds{job="starling", instance="a"}', values: '_x59 0+60x400'}
      - {series: 'starling_horizon_held_by_info{peer="edge-e", job="starling", instance="a"}', values: '_x59 1x400'}
      - {series: 'starling_dead_bytes{job="starling", instance="a"}', values: '300x59 100000+10x400'}
      - {series: 'starling_keep_deletes_bytes{job="starling", instance="a"}', values: '50000x460'}
      - {series: 'starling_rescued_records{job="starling", instance="a"}', values: '0x59 1x400'}
      - {series: 'starling_corrupt_records_total{where="store", job="starling", instance="a"}', values: '0x59 1x400'}
      - {series: 'starling_lost_below_horizon_total{job="starling", instance="a"}', values: '0x59 1x400'}
      - {series: 'starling_conflicts_last_hour{job="starling", instance="a"}', values: '3x59 100x400'}
      - {series: 'starling_conflict_alarm{job="starling", instance="a"}', values: '100x400'}
      - {series: 'starling_disk_full{job="starling", instance="a"}', values: '0x59 1x400'}
      - {series: 'starling_disk_low{job="starling", instance="a"}', values: '0x59 1x400'}
      - {series: 'starling_loop_stall_seconds{job="starling", instance="a"}', values: '0.01x59 1.1x400'}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 59m}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="CorruptRecord"}', value: 1}
          - {labels: '{alertname="DuplicateId"}', value: 1}
          - {labels: '{alertname="RecordsLostBelowHorizon"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h15m
        exp_samples:
          - {labels: '{alertname="ClockSkew"}', value: 1}
          - {labels: '{alertname="ClocksApart"}', value: 1}
          - {labels: '{alertname="ConflictsMany"}', value: 1}
          - {labels: '{alertname="CorruptRecord"}', value: 1}
          - {labels: '{alertname="DiskFull"}', value: 1}
          - {labels: '{alertname="DiskNearlyFull"}', value: 1}
          - {labels: '{alertname="DuplicateId"}', value: 1}
          - {labels: '{alertname="LoopStalled"}', value: 1}
          - {labels: '{alertname="NodeDown"}', value: 1}
          - {labels: '{alertname="NotConverging"}', value: 1}
          - {labels: '{alertname="PeerUnreachable"}', value: 1}
          - {labels: '{alertname="RecordsLostBelowHorizon"}', value: 1}
          - {labels: '{alertname="RescuedRecordsWait"}', value: 1}
      # The slow ones. What was counted once is more than an hour ago.
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname=~"NodeFrozen|HorizonHeld|TombstonesGrowing|DuplicateId|RecordsLost.*"})
        eval_time: 7h10m
        exp_samples:
          - {labels: '{alertname="HorizonHeld"}', value: 1}
          - {labels: '{alertname="NodeFrozen"}', value: 1}
          - {labels: '{alertname="TombstonesGrowing"}', value: 1}
    alert_rule_test:
      # The texts are complete.
      - eval_time: 7h10m
        alertname: HorizonHeld
        exp_alerts:
          - exp_labels: {severity: warning, job: starling, instance: a, peer: edge-e}
            exp_annotations:
              summary: edge-e is preventing a from purging deletes
              description: Deletes have waited for this member for 6h 11m 0s.
              runbook: |
                A delete is kept until every member has it, and this member has not confirmed that it has all of them.
                To see how many deletes are waiting, run: starling doctor
                The fix depends on the cause, and the same command suggests one.
                The only cost is disk space. This becomes urgent if TombstonesGrowing also fires.

  - name: mistakes with job queues
    interval: 1m
    input_series:
      - {series: 'starling_pop_overlaps{job="starling", instance="a"}', values: '0x19 2x10'}
      - {series: 'starling_resp_rejected_total{reason="pops", job="starling", instance="a"}', values: '5x19 6+1x10'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname=~"Pops.*"}', eval_time: 19m}
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname=~"Pops.*"})
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="PopsOverlap"}', value: 1}
          - {labels: '{alertname="PopsRefused"}', value: 1}

  - name: satellites that are off for a night, and then for longer; a short download, and a long one
    interval: 5m
    input_series:
      - {series: 'starling_satellites{state="away", job="starling", instance="a"}', values: '40x144 0x12 1x320'}
      - {series: 'starling_satellites{state="behind", job="starling", instance="a"}', values: '0x144 40x3 0x300 1x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 12h}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 12h20m}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 39h
        exp_samples:
          - {labels: '{alertname="SatellitesAway"}', value: 1}
          - {labels: '{alertname="SatellitesBehind"}', value: 1}

  - name: a long first sync
    interval: 1m
    input_series:
      - {series: 'starling_ready{job="starling", instance="a"}', values: '0x40'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 29m}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 31m
        exp_samples:
          - {labels: '{alertname="NodeNotReady"}', value: 1}

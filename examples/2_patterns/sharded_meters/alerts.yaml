groups:
  - name: perdure
    rules:
      # A dead process reports nothing, so this needs your job's name.
      - alert: ProcessDown
        expr: up{job="meters"} == 0 or absent(up{job="meters"})
        for: 2m
      # Covers every kind, such as move_blocked and unsafe_founder. The problem's text and remedy name the next step.
      - alert: Problem
        expr: perdure_problems > 0
        for: 5m
      - alert: NoLeader
        expr: perdure_sharded_leaderless_shards > 0
        for: 1m
      - alert: NodeSilent
        expr: perdure_sharded_silent_nodes > 0
        for: 5m
      - alert: MemberDiverged
        expr: perdure_sharded_diverged_copies > 0
      - alert: CertificateExpires
        expr: perdure_group_certificate_expiry_timestamp_seconds - time() < 7 * 86400
      - alert: DiskFull
        expr: perdure_state_disk_full == 1
        for: 1m
      - alert: SnapshotsFail
        expr: perdure_state_snapshot_failed == 1
        for: 15m
      - alert: CopiesLag
        expr: perdure_sharded_lagging_copies > 0
        for: 15m
      - alert: NotReady
        expr: perdure_sharded_ready == 0
        for: 15m
      - alert: BackupBehind
        expr: perdure_backup_age_seconds > 600
      - alert: CallsFail # More than one call in a hundred, apart from the errors of the commands themselves.
        expr: >
          sum by (name) (rate(perdure_sharded_calls_total{outcome=~"unavailable|timed_out|overloaded"}[2m]))
          > 0.01 * sum by (name) (rate(perdure_sharded_calls_total[2m]))
        for: 5m

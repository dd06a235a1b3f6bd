groups:
  - name: perdure
    rules:
      # A dead process reports nothing, so these two need your job's name.
      - alert: ProcessDown
        expr: up{job="orders"} == 0 or absent(up{job="orders"})
        for: 2m
      - alert: NoBackup
        expr: perdure_group_has_leader{job="orders"} unless perdure_backup_position
        for: 15m
      # Covers every kind, such as keys_run_out, standby_away and backup_shortened. The problem's text and remedy name the next step.
      - alert: Problem
        expr: perdure_problems > 0
        for: 5m
      - alert: NoLeader
        expr: perdure_group_has_leader == 0
        for: 1m
      - alert: MemberUnreachable
        expr: perdure_group_member_reachable == 0
        for: 5m
      - alert: MemberDiverged
        expr: perdure_group_member_diverged == 1
      - alert: CertificateExpires
        expr: perdure_group_certificate_expiry_timestamp_seconds - time() < 7 * 86400
      - alert: DiskFull
        expr: perdure_state_disk_full == 1 or perdure_standby_disk_full == 1
        for: 1m
      - alert: SnapshotsFail
        expr: perdure_state_snapshot_failed == 1
        for: 15m
      - alert: BackupBehind
        expr: perdure_backup_age_seconds > 600
      - alert: WorkflowsStuck
        expr: perdure_workflows{state=~"failing|parked"} > 0
        for: 15m
      - alert: WorkflowStepHangs # Choose a limit above your longest step.
        expr: perdure_workflow_oldest_attempt_age_seconds > 900
      - alert: BreakerOpen
        expr: perdure_retry_breaker_open == 1
        for: 5m
      - alert: PeerHung
        expr: perdure_members_work{state="hung"} > 0
        for: 1m

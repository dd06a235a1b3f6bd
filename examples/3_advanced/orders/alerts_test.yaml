# promtool test rules alerts_test.yaml
# Each fault lasts from minute 20 to minute 40. Its alert must fire after its delay, no sooner, and end with the fault.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - { series: 'perdure_group_has_leader{job="orders"}', values: 1x40 }
      - { series: 'perdure_backup_position{job="orders"}', values: 7x19 stale _x19 7 }
    alert_rule_test:
      - { alertname: NoBackup, eval_time: 34m, exp_alerts: [] }
      - { alertname: NoBackup, eval_time: 35m, exp_alerts: [{ exp_labels: { job: "orders" } }] }
      - { alertname: NoBackup, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'up{job="orders"}', values: 1x19 stale _x19 1 }
    alert_rule_test:
      - { alertname: ProcessDown, eval_time: 21m, exp_alerts: [] }
      - { alertname: ProcessDown, eval_time: 22m, exp_alerts: [{ exp_labels: { job: "orders" } }] }
      - { alertname: ProcessDown, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'up{job="orders"}', values: 1x19 0x19 1 }
    alert_rule_test:
      - { alertname: ProcessDown, eval_time: 21m, exp_alerts: [] }
      - { alertname: ProcessDown, eval_time: 22m, exp_alerts: [{ exp_labels: { job: "orders" } }] }
      - { alertname: ProcessDown, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_problems{kind="disk_stalled"}', values: 0x19 1x19 0 }
    alert_rule_test:
      - { alertname: Problem, eval_time: 24m, exp_alerts: [] }
      - { alertname: Problem, eval_time: 25m, exp_alerts: [{ exp_labels: { kind: "disk_stalled" } }] }
      - { alertname: Problem, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_group_has_leader{name="shop"}', values: 1x19 0x19 1 }
    alert_rule_test:
      - { alertname: NoLeader, eval_time: 20m, exp_alerts: [] }
      - { alertname: NoLeader, eval_time: 21m, exp_alerts: [{ exp_labels: { name: "shop" } }] }
      - { alertname: NoLeader, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_group_member_reachable{member="2"}', values: 1x19 0x19 1 }
    alert_rule_test:
      - { alertname: MemberUnreachable, eval_time: 24m, exp_alerts: [] }
      - { alertname: MemberUnreachable, eval_time: 25m, exp_alerts: [{ exp_labels: { member: "2" } }] }
      - { alertname: MemberUnreachable, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_group_member_diverged{member="2"}', values: 0x19 1x19 0 }
    alert_rule_test:
      - { alertname: MemberDiverged, eval_time: 19m, exp_alerts: [] }
      - { alertname: MemberDiverged, eval_time: 20m, exp_alerts: [{ exp_labels: { member: "2" } }] }
      - { alertname: MemberDiverged, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_group_certificate_expiry_timestamp_seconds{name="shop"}', values: 691200x19 518400x19 691200 }
    alert_rule_test:
      - { alertname: CertificateExpires, eval_time: 19m, exp_alerts: [] }
      - { alertname: CertificateExpires, eval_time: 20m, exp_alerts: [{ exp_labels: { name: "shop" } }] }
      - { alertname: CertificateExpires, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_state_disk_full{name="shop"}', values: 0x19 1x19 0 }
    alert_rule_test:
      - { alertname: DiskFull, eval_time: 20m, exp_alerts: [] }
      - { alertname: DiskFull, eval_time: 21m, exp_alerts: [{ exp_labels: { name: "shop" } }] }
      - { alertname: DiskFull, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_standby_disk_full{name="copy"}', values: 0x19 1x19 0 }
    alert_rule_test:
      - { alertname: DiskFull, eval_time: 20m, exp_alerts: [] }
      - { alertname: DiskFull, eval_time: 21m, exp_alerts: [{ exp_labels: { name: "copy" } }] }
      - { alertname: DiskFull, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_state_snapshot_failed{name="shop"}', values: 0x19 1x19 0 }
    alert_rule_test:
      - { alertname: SnapshotsFail, eval_time: 34m, exp_alerts: [] }
      - { alertname: SnapshotsFail, eval_time: 35m, exp_alerts: [{ exp_labels: { name: "shop" } }] }
      - { alertname: SnapshotsFail, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_backup_age_seconds{name="shop"}', values: 599x19 601x19 599 }
    alert_rule_test:
      - { alertname: BackupBehind, eval_time: 19m, exp_alerts: [] }
      - { alertname: BackupBehind, eval_time: 20m, exp_alerts: [{ exp_labels: { name: "shop" } }] }
      - { alertname: BackupBehind, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_workflows{state="parked"}', values: 0x19 1x19 0 }
      - { series: 'perdure_workflows{state="running"}', values: 5x40 }
    alert_rule_test:
      - { alertname: WorkflowsStuck, eval_time: 34m, exp_alerts: [] }
      - { alertname: WorkflowsStuck, eval_time: 35m, exp_alerts: [{ exp_labels: { state: "parked" } }] }
      - { alertname: WorkflowsStuck, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_workflow_oldest_attempt_age_seconds{name="orders"}', values: 0+60x39 0 }
    alert_rule_test:
      - { alertname: WorkflowStepHangs, eval_time: 15m, exp_alerts: [] }
      - { alertname: WorkflowStepHangs, eval_time: 16m, exp_alerts: [{ exp_labels: { name: "orders" } }] }
      - { alertname: WorkflowStepHangs, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_retry_breaker_open{name="bank"}', values: 0x19 1x19 0 }
    alert_rule_test:
      - { alertname: BreakerOpen, eval_time: 24m, exp_alerts: [] }
      - { alertname: BreakerOpen, eval_time: 25m, exp_alerts: [{ exp_labels: { name: "bank" } }] }
      - { alertname: BreakerOpen, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_members_work{state="hung"}', values: 0x19 1x19 0 }
      - { series: 'perdure_members_work{state="working"}', values: 2x40 }
    alert_rule_test:
      - { alertname: PeerHung, eval_time: 20m, exp_alerts: [] }
      - { alertname: PeerHung, eval_time: 21m, exp_alerts: [{ exp_labels: { state: "hung" } }] }
      - { alertname: PeerHung, eval_time: 40m, exp_alerts: [] }

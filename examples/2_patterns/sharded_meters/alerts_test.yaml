# promtool test rules alerts_test.yaml
# Each fault lasts from minute 20 to minute 40. Its alert must fire after its delay, no sooner, and end with the fault.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="meters"}', values: 1x19 0x19 1 }
    alert_rule_test:
      - { alertname: ProcessDown, eval_time: 21m, exp_alerts: [] }
      - { alertname: ProcessDown, eval_time: 22m, exp_alerts: [{ exp_labels: { job: "meters" } }] }
      - { alertname: ProcessDown, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_problems{kind="move_blocked"}', values: 0x19 1x19 0 }
    alert_rule_test:
      - { alertname: Problem, eval_time: 24m, exp_alerts: [] }
      - { alertname: Problem, eval_time: 25m, exp_alerts: [{ exp_labels: { kind: "move_blocked" } }] }
      - { alertname: Problem, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_sharded_leaderless_shards{name="meters"}', values: 0x19 3x19 0 }
    alert_rule_test:
      - { alertname: NoLeader, eval_time: 20m, exp_alerts: [] }
      - { alertname: NoLeader, eval_time: 21m, exp_alerts: [{ exp_labels: { name: "meters" } }] }
      - { alertname: NoLeader, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_sharded_silent_nodes{name="meters"}', values: 0x19 1x19 0 }
    alert_rule_test:
      - { alertname: NodeSilent, eval_time: 24m, exp_alerts: [] }
      - { alertname: NodeSilent, eval_time: 25m, exp_alerts: [{ exp_labels: { name: "meters" } }] }
      - { alertname: NodeSilent, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_sharded_diverged_copies{name="meters"}', values: 0x19 1x19 0 }
    alert_rule_test:
      - { alertname: MemberDiverged, eval_time: 19m, exp_alerts: [] }
      - { alertname: MemberDiverged, eval_time: 20m, exp_alerts: [{ exp_labels: { name: "meters" } }] }
      - { alertname: MemberDiverged, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_group_certificate_expiry_timestamp_seconds{name="meters"}', values: 691200x19 518400x19 691200 }
    alert_rule_test:
      - { alertname: CertificateExpires, eval_time: 19m, exp_alerts: [] }
      - { alertname: CertificateExpires, eval_time: 20m, exp_alerts: [{ exp_labels: { name: "meters" } }] }
      - { alertname: CertificateExpires, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_state_disk_full{name="meters"}', values: 0x19 1x19 0 }
    alert_rule_test:
      - { alertname: DiskFull, eval_time: 20m, exp_alerts: [] }
      - { alertname: DiskFull, eval_time: 21m, exp_alerts: [{ exp_labels: { name: "meters" } }] }
      - { alertname: DiskFull, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_state_snapshot_failed{name="meters"}', values: 0x19 1x19 0 }
    alert_rule_test:
      - { alertname: SnapshotsFail, eval_time: 34m, exp_alerts: [] }
      - { alertname: SnapshotsFail, eval_time: 35m, exp_alerts: [{ exp_labels: { name: "meters" } }] }
      - { alertname: SnapshotsFail, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_sharded_lagging_copies{name="meters"}', values: 0x19 1x19 0 }
    alert_rule_test:
      - { alertname: CopiesLag, eval_time: 34m, exp_alerts: [] }
      - { alertname: CopiesLag, eval_time: 35m, exp_alerts: [{ exp_labels: { name: "meters" } }] }
      - { alertname: CopiesLag, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_sharded_ready{name="meters"}', values: 1x19 0x19 1 }
    alert_rule_test:
      - { alertname: NotReady, eval_time: 34m, exp_alerts: [] }
      - { alertname: NotReady, eval_time: 35m, exp_alerts: [{ exp_labels: { name: "meters" } }] }
      - { alertname: NotReady, eval_time: 40m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_sharded_calls_total{name="meters",outcome="succeeded"}', values: 0+1000x42 }
      - { series: 'perdure_sharded_calls_total{name="meters",outcome="failed"}', values: 0+100x42 }
      - { series: 'perdure_sharded_calls_total{name="meters",outcome="timed_out"}', values: 0x19 100+100x19 2000x2 }
    alert_rule_test:
      - { alertname: CallsFail, eval_time: 24m, exp_alerts: [] }
      - { alertname: CallsFail, eval_time: 25m, exp_alerts: [{ exp_labels: { name: "meters" } }] }
      - { alertname: CallsFail, eval_time: 42m, exp_alerts: [] }
  - interval: 1m
    input_series:
      - { series: 'perdure_backup_age_seconds{name="meters"}', values: 599x19 601x19 599 }
    alert_rule_test:
      - { alertname: BackupBehind, eval_time: 19m, exp_alerts: [] }
      - { alertname: BackupBehind, eval_time: 20m, exp_alerts: [{ exp_labels: { name: "meters" } }] }
      - { alertname: BackupBehind, eval_time: 40m, exp_alerts: [] }

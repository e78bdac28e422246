# For `promtool test rules`. Each alert fires for the job `bad`, and not for the job `good`.
rule_files: [../novaflow/monitoring/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - { series: 'nova_api_submissions_total{job="bad",outcome="accepted"}', values: 0+1000x60 }
      - { series: 'nova_api_submissions_total{job="good",outcome="accepted"}', values: 0+1000x60 }
      - { series: 'nova_api_submissions_total{job="bad",outcome="unknown"}', values: 0+20x60 }
      - { series: 'nova_api_submissions_total{job="good",outcome="unknown"}', values: 0+10x60 }
    alert_rule_test:
      - alertname: NovaSubmissionsFailFast
        eval_time: 58m
        exp_alerts:
          - exp_labels: { job: bad, severity: critical }
            exp_annotations: { summary: Failed submissions use the error budget of a month in two days, runbook: "docs/monitoring.md#novasubmissionsfailfast" }
  - interval: 1m
    input_series:
      - { series: 'nova_api_submissions_total{job="bad",outcome="accepted"}', values: 0+1000x60 }
      - { series: 'nova_api_submissions_total{job="good",outcome="accepted"}', values: 0+1000x60 }
      - { series: 'nova_api_submissions_total{job="bad",outcome="unknown"}', values: 0+10x60 }
      - { series: 'nova_api_submissions_total{job="good",outcome="unknown"}', values: 0+5x60 }
    alert_rule_test:
      - alertname: NovaSubmissionsFailSlowly
        eval_time: 58m
        exp_alerts:
          - exp_labels: { job: bad, severity: warning }
            exp_annotations: { summary: Failed submissions use the error budget of a month in five days, runbook: "docs/monitoring.md#novasubmissionsfailslowly" }
  - interval: 1m
    input_series:
      - { series: 'nova_raft_is_leader{job="bad"}', values: 1+0x40 stale }
      - { series: 'nova_raft_is_leader{job="good"}', values: 1+0x60 }
    alert_rule_test:
      - alertname: NovaNoLeader
        eval_time: 58m
        exp_alerts:
          - exp_labels: { job: bad, severity: critical }
            exp_annotations: { summary: The coordinators have no leader, runbook: "docs/monitoring.md#novanoleader" }
  - interval: 1m
    input_series:
      - { series: 'up{job="bad"}', values: 0+0x60 }
      - { series: 'up{job="good"}', values: 1+0x60 }
      - { series: 'nova_raft_term{job="bad"}', values: 1+0x60 }
      - { series: 'nova_raft_term{job="good"}', values: 1+0x60 }
    alert_rule_test:
      - alertname: NovaServiceDown
        eval_time: 58m
        exp_alerts:
          - exp_labels: { job: bad, severity: warning }
            exp_annotations: { summary: A service does not answer, runbook: "docs/monitoring.md#novaservicedown" }
  - interval: 1m
    input_series:
      - { series: 'nova_scheduler_shards_halted{job="bad"}', values: 1+0x60 }
      - { series: 'nova_scheduler_shards_halted{job="good"}', values: 0+0x60 }
    alert_rule_test:
      - alertname: NovaShardHalted
        eval_time: 58m
        exp_alerts:
          - exp_labels: { job: bad, severity: critical }
            exp_annotations: { summary: A shard has stopped to protect its data, runbook: "docs/monitoring.md#novashardhalted" }
  - interval: 1m
    input_series:
      - { series: 'nova_outbox_oldest_seconds{job="bad"}', values: 90+0x60 }
      - { series: 'nova_outbox_oldest_seconds{job="good"}', values: 30+0x60 }
    alert_rule_test:
      - alertname: NovaOutboxStuck
        eval_time: 58m
        exp_alerts:
          - exp_labels: { job: bad, severity: critical }
            exp_annotations: { summary: Tasks and events do not reach Kafka, runbook: "docs/monitoring.md#novaoutboxstuck" }
  - interval: 1m
    input_series:
      - { series: 'nova_queue_oldest_seconds{job="bad"}', values: 400+0x60 }
      - { series: 'nova_queue_oldest_seconds{job="good"}', values: 200+0x60 }
    alert_rule_test:
      - alertname: NovaBacklogOld
        eval_time: 58m
        exp_alerts:
          - exp_labels: { job: bad, severity: warning }
            exp_annotations: { summary: A task has waited for a worker for more than five minutes, runbook: "docs/monitoring.md#novabacklogold" }
  - interval: 1m
    input_series:
      - { series: 'nova_history_age_seconds{job="bad"}', values: 400+0x60 }
      - { series: 'nova_history_age_seconds{job="good"}', values: 400+0x60 }
      - { series: 'nova_history_lag_records{job="bad"}', values: 5000+0x60 }
      - { series: 'nova_history_lag_records{job="good"}', values: 10+0x60 }
    alert_rule_test:
      - alertname: NovaHistoryStale
        eval_time: 58m
        exp_alerts:
          - exp_labels: { job: bad, severity: warning }
            exp_annotations: { summary: Lists and results of an API server are out of date, runbook: "docs/monitoring.md#novahistorystale" }
  - interval: 1m
    input_series:
      - { series: 'nova_raft_snapshots_failed_total{job="bad"}', values: _x50 1+0x10 }
      - { series: 'nova_raft_snapshots_failed_total{job="good"}', values: 1+0x60 }
    alert_rule_test:
      - alertname: NovaSnapshotsFail
        eval_time: 58m
        exp_alerts:
          - exp_labels: { job: bad, severity: warning }
            exp_annotations: { summary: A coordinator cannot write snapshots, runbook: "docs/monitoring.md#novasnapshotsfail" }
  - interval: 1m
    input_series:
      - { series: 'nova_trigger_dead_letters_total{job="bad"}', values: _x50 1+0x10 }
      - { series: 'nova_trigger_dead_letters_total{job="good"}', values: 1+0x60 }
    alert_rule_test:
      - alertname: NovaTriggerDropsRecords
        eval_time: 58m
        exp_alerts:
          - exp_labels: { job: bad, severity: warning }
            exp_annotations: { summary: A trigger writes dead letters, runbook: "docs/monitoring.md#novatriggerdropsrecords" }
  - interval: 1m
    input_series:
      - { series: 'nova_certificate_expires_seconds{job="bad"}', values: 1000000+0x60 }
      - { series: 'nova_certificate_expires_seconds{job="good"}', values: 2000000+0x60 }
    alert_rule_test:
      - alertname: NovaCertificateExpires
        eval_time: 58m
        exp_alerts:
          - exp_labels: { job: bad, severity: warning }
            exp_annotations: { summary: A certificate expires within two weeks, runbook: "docs/monitoring.md#novacertificateexpires" }

# Prometheus rules. All services of a cluster must have the same label `job`. docs/monitoring.md has a runbook for each alert.
groups:
  - name: novaflow
    rules:
      - record: job:submission_errors:ratio_rate5m
        expr: |
          sum by (job) (rate(nova_api_submissions_total{outcome=~"unavailable|not_sent|unknown"}[5m]))
          / sum by (job) (rate(nova_api_submissions_total[5m]))
      - record: job:submission_errors:ratio_rate30m
        expr: |
          sum by (job) (rate(nova_api_submissions_total{outcome=~"unavailable|not_sent|unknown"}[30m]))
          / sum by (job) (rate(nova_api_submissions_total[30m]))
      - record: job:submission_errors:ratio_rate1h
        expr: |
          sum by (job) (rate(nova_api_submissions_total{outcome=~"unavailable|not_sent|unknown"}[1h]))
          / sum by (job) (rate(nova_api_submissions_total[1h]))
      - record: job:submission_errors:ratio_rate6h
        expr: |
          sum by (job) (rate(nova_api_submissions_total{outcome=~"unavailable|not_sent|unknown"}[6h]))
          / sum by (job) (rate(nova_api_submissions_total[6h]))

      - alert: NovaSubmissionsFailFast
        expr: job:submission_errors:ratio_rate1h > 14.4 * 0.001 and job:submission_errors:ratio_rate5m > 14.4 * 0.001
        for: 2m
        labels: { severity: critical }
        annotations: { summary: Failed submissions use the error budget of a month in two days, runbook: "docs/monitoring.md#novasubmissionsfailfast" }

      - alert: NovaSubmissionsFailSlowly
        expr: job:submission_errors:ratio_rate6h > 6 * 0.001 and job:submission_errors:ratio_rate30m > 6 * 0.001
        for: 15m
        labels: { severity: warning }
        annotations: { summary: Failed submissions use the error budget of a month in five days, runbook: "docs/monitoring.md#novasubmissionsfailslowly" }

      - alert: NovaNoLeader
        expr: group by (job) (last_over_time(nova_raft_is_leader[1d])) unless on (job) nova_raft_is_leader == 1
        for: 1m
        labels: { severity: critical }
        annotations: { summary: The coordinators have no leader, runbook: "docs/monitoring.md#novanoleader" }

      - alert: NovaServiceDown
        expr: sum by (job) (up == bool 0) > 0 and on (job) nova_raft_term
        for: 5m
        labels: { severity: warning }
        annotations: { summary: A service does not answer, runbook: "docs/monitoring.md#novaservicedown" }

      - alert: NovaShardHalted
        expr: max by (job) (nova_scheduler_shards_halted) > 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: A shard has stopped to protect its data, runbook: "docs/monitoring.md#novashardhalted" }

      - alert: NovaOutboxStuck
        expr: min by (job) (nova_outbox_oldest_seconds) > 60
        for: 2m
        labels: { severity: critical }
        annotations: { summary: Tasks and events do not reach Kafka, runbook: "docs/monitoring.md#novaoutboxstuck" }

      - alert: NovaBacklogOld
        expr: min by (job) (nova_queue_oldest_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations: { summary: A task has waited for a worker for more than five minutes, runbook: "docs/monitoring.md#novabacklogold" }

      - alert: NovaHistoryStale
        expr: max by (job) (nova_history_lag_records) > 1000 and max by (job) (nova_history_age_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations: { summary: Lists and results of an API server are out of date, runbook: "docs/monitoring.md#novahistorystale" }

      - alert: NovaSnapshotsFail
        expr: sum by (job) (increase(nova_raft_snapshots_failed_total[15m]) > 0 or nova_raft_snapshots_failed_total > 0 unless nova_raft_snapshots_failed_total offset 15m)
        for: 1m
        labels: { severity: warning }
        annotations: { summary: A coordinator cannot write snapshots, runbook: "docs/monitoring.md#novasnapshotsfail" }

      - alert: NovaTriggerDropsRecords
        expr: sum by (job) (increase(nova_trigger_dead_letters_total[15m]) > 0 or nova_trigger_dead_letters_total > 0 unless nova_trigger_dead_letters_total offset 15m)
        for: 1m
        labels: { severity: warning }
        annotations: { summary: A trigger writes dead letters, runbook: "docs/monitoring.md#novatriggerdropsrecords" }

      - alert: NovaCertificateExpires
        expr: min by (job) (nova_certificate_expires_seconds) < 14 * 86400
        for: 15m
        labels: { severity: warning }
        annotations: { summary: A certificate expires within two weeks, runbook: "docs/monitoring.md#novacertificateexpires" }

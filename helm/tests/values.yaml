image: { repository: nova, tag: old }
shards: 4
inboxes: 2
kafka: { bootstrap: "10.99.0.1:9092", replicas: 1, existingSecret: kafka }
defaults: { minReadySeconds: 1 }
coordinator:
  minReadySeconds: 3
  # One small computer carries all pods.
  config: { heartbeat_ms: 200, election_min_ms: 1000, election_max_ms: 1500, session_ttl_ms: 10000, snapshot_entries: 1000000 }
trigger: { replicas: 1 }
workers:
  large: { replicas: 1, config: { slots: 8, http_rate: 2.5, labels: { example.test/size: large } } }
monitoring: { dashboard: true }
operator: { replicas: 2 }

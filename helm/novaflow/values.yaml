# docs/kubernetes.md explains the installation. `config` takes the settings of docs/reference/config.md.

image:
  # Required: where you have pushed the image of helm/Dockerfile.
  repository: ""
  # Default: the version of the chart.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# These three cannot change after the installation.
cluster: nova
shards: 24
# Each serves eight workers.
inboxes: 64

kafka:
  # Brokers, separated by commas. Required without `strimzi`.
  bootstrap: ""
  prefix: ""
  replicas: 3
  createTopics: true
  # Secret whose key `properties` is a TOML table of client properties for TLS and SASL. Its keys are also files in /etc/nova/kafka.
  existingSecret: ""
  # Creates brokers with mutual TLS through Strimzi 0.49 or later, which must be installed. They are kept when the release is deleted.
  strimzi: { enabled: false, storage: { size: 100Gi, className: "" }, resources: {} }

history:
  # Secret whose key `url` is postgres://user:password@host/database. Default: a file on the volume of each API server.
  existingSecret: ""

# s3://bucket/prefix, for payloads above 16 KiB, files and logs. Give the credentials with `defaults.envFrom`.
objectStore: ""

tls:
  # Secret with ca.crt, tls.crt and tls.key. Default: generated, valid for ten years, and kept when the release is deleted.
  existingSecret: ""

encryption:
  # Secret whose key `keys` has the output of `nova admin new-encryption-key`. Default: generated, and kept.
  existingSecret: ""

# For all services. Each service and worker pool can replace each of these fields.
defaults:
  replicas: 2
  resources:
    requests: { cpu: 250m, memory: 256Mi }
  env: []
  envFrom: []
  volumes: []
  volumeMounts: []
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  serviceAccountName: ""
  minReadySeconds: 5

coordinator:
  # 1, 3 or 5. It cannot change after the installation.
  replicas: 3
  # Time for a member to catch up before the next one is upgraded.
  minReadySeconds: 15
  # New member numbers of pods that have lost their volume, by the number of the pod: { "1": 4 }
  replaced: {}
  storage: { size: 10Gi, className: "" }
  config: {}

api:
  storage: { size: 20Gi, className: "" }
  # Further names under which clients reach the API. The generated certificate has those of the first installation.
  hosts: []
  # Secret with tls.crt and tls.key for clients. Default: the certificate of the cluster.
  httpsSecret: ""
  service: { type: ClusterIP, annotations: {} }
  config:
    retention: { completed: 90d, failed: 90d, cancelled: 90d, logs: 14d }

scheduler:
  config: {}

trigger:
  config: {}

# Runs WorkerPool resources, and drains cordoned nodes. It gets a ClusterRole that lists nodes.
operator:
  enabled: true
  replicas: 1
  resources: { requests: { cpu: 10m, memory: 32Mi } }

# A ScaledObject for each pool with `autoscaled: true`, which then follows `nova pool autoscale`.
keda: { enabled: false, namespace: keda }

# Pools by name. With `autoscaled: true`, the chart leaves the number of replicas to an autoscaler.
workers:
  default:
    config: {}

networkPolicy:
  enabled: true
  # Peers that may reach the API. Default: all.
  apiFrom: []
  # Peers that may read the metrics of the other services.
  metricsFrom:
    - namespaceSelector:
        matchLabels: { kubernetes.io/metadata.name: monitoring }

monitoring:
  # A PodMonitor and a PrometheusRule, for the Prometheus Operator.
  prometheusOperator: false
  # Secret whose key `token` is an API key with the grant metrics.read.
  apiKeySecret: ""
  # A ConfigMap that the sidecar of Grafana loads.
  dashboard: false
  labels: {}

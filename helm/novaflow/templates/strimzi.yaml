{{- with and .Values.kafka.strimzi.enabled .Values.kafka }}
apiVersion: kafka.strimzi.io/v1
kind: Kafka
{{ include "novaflow.metadata" (list $ "bus") }}
  annotations: { helm.sh/resource-policy: keep }
spec:
  kafka:
    listeners: [{ name: tls, port: 9093, type: internal, tls: true, authentication: { type: tls } }]
    config:
      auto.create.topics.enable: false
      default.replication.factor: {{ .replicas }}
      offsets.topic.replication.factor: {{ .replicas }}
      min.insync.replicas: {{ min .replicas 2 }}
  entityOperator: { userOperator: {} }
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaNodePool
{{ include "novaflow.metadata" (list $ "brokers") }}
    strimzi.io/cluster: {{ $.Release.Name }}-bus
  annotations: { helm.sh/resource-policy: keep }
spec:
  replicas: {{ .replicas }}
  roles: [controller, broker]
  resources: {{ toJson .strimzi.resources }}
  storage:
    type: persistent-claim
    size: {{ .strimzi.storage.size }}
    {{- with .strimzi.storage.className }}
    class: {{ . }}
    {{- end }}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
{{ include "novaflow.metadata" (list $ "bus-user") }}
    strimzi.io/cluster: {{ $.Release.Name }}-bus
spec:
  authentication: { type: tls }
{{- end }}

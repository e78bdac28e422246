{{/* The settings of a service as YAML, before its `config` is applied. */}}
{{- define "novaflow.settings" -}}
{{- $values := .root.Values -}}
{{- $coordinators := include "novaflow.coordinators" .root | splitList "," -}}
cluster: {{ quote $values.cluster }}
tls: { certificate: /etc/nova/tls/operator.pem, key: /etc/nova/tls/operator-key.pem, ca: /etc/nova/tls/ca.pem }
{{- if ne .service "api" }}
observe: 0.0.0.0:9090
{{- end }}

{{- if eq .service "coordinator" }}
listen: 0.0.0.0:7710
data: /var/lib/nova/coordinator
shards: {{ $values.shards }}
inboxes: {{ $values.inboxes }}
members:
  {{- range $pod, $address := $coordinators }}
  - {{ add1 $pod }}@{{ $address }}
  {{- end }}
{{- else if eq .service "operator" }}
coordinators: {{ toJson $coordinators }}
release: {{ quote .root.Release.Name }}
{{- else }}
coordinators: {{ toJson $coordinators }}
bus:
  {{- if $values.kafka.strimzi.enabled }}
  bootstrap: {{ .root.Release.Name }}-bus-kafka-bootstrap.{{ .root.Release.Namespace }}.svc:9093
  properties:
    security.protocol: ssl
    ssl.ca.location: /etc/nova/kafka/ca.crt
    ssl.certificate.location: /etc/nova/kafka/user.crt
    ssl.key.location: /etc/nova/kafka/user.key
  {{- else }}
  bootstrap: {{ required "kafka.bootstrap: name your Kafka brokers" $values.kafka.bootstrap | quote }}
  {{- end }}
  prefix: {{ quote $values.kafka.prefix }}
  replicas: {{ $values.kafka.replicas }}
object_store: {{ quote $values.objectStore }}
encryption: { keys: /etc/nova/encryption/keys, payloads: true }
{{- end }}

{{- if eq .service "worker" }}
pool: {{ quote .pool }}
data: /var/lib/nova/worker
drain_ms: 30000
{{- else if eq .service "api" }}
listen: 0.0.0.0:7700
history: /var/lib/nova/history.db
hosts: {{ toJson $values.api.hosts }}
https: { certificate: /etc/nova/https/tls.crt, key: /etc/nova/https/tls.key }
auth: { required: true }
{{- if $values.keda.enabled }}
scaling: { keda: "0.0.0.0:7701" }
{{- end }}
{{- end }}
{{- end }}

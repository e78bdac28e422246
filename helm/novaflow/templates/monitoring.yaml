{{- $monitoring := .Values.monitoring }}
{{- $labels := "" }}
{{- with $monitoring.labels }}{{ $labels = toYaml . | nindent 4 }}{{ end }}
{{- if $monitoring.prometheusOperator }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
{{ include "novaflow.metadata" (list . "pods") }}{{ $labels }}
spec:
  selector:
    matchLabels:
      {{- include "novaflow.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
    {{- with $monitoring.apiKeySecret }}
    - port: https
      scheme: https
      authorization: { credentials: { name: {{ . }}, key: token } }
      tlsConfig:
        {{- if $.Values.api.httpsSecret }}
        serverName: {{ first $.Values.api.hosts | required "api.hosts: Prometheus needs a name of the certificate in api.httpsSecret" }}
        {{- else }}
        serverName: {{ include "novaflow.apiHost" $ }}
        ca: { secret: { name: {{ include "novaflow.tlsSecret" $ }}, key: ca.crt } }
        {{- end }}
    {{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "novaflow.metadata" (list . "alerts") }}{{ $labels }}
spec:
  {{- .Files.Get "monitoring/alerts.yaml" | nindent 2 }}
{{- end }}
{{- if $monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
{{ include "novaflow.metadata" (list . "dashboard") }}{{ $labels }}
    grafana_dashboard: "1"
data:
  novaflow.json: {{ .Files.Get "monitoring/dashboard.json" | quote }}
{{- end }}

{{- if gt (len .Release.Name) 24 }}{{ fail "the name of the release has more than 24 characters, which leaves no room for those of its pods" }}{{ end }}
{{- $layout := dict "cluster" .Values.cluster "shards" .Values.shards "inboxes" .Values.inboxes "coordinator.replicas" .Values.coordinator.replicas "kafka.prefix" .Values.kafka.prefix }}
{{- range $field, $installed := (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-layout" .Release.Name)).data }}
{{- if ne $installed (get $layout $field | toString) }}{{ fail (printf "%s is %q, and cannot change after the installation" $field $installed) }}{{ end }}
{{- end }}
# The values that the stored data depends on, so that an upgrade can refuse to change them.
apiVersion: v1
kind: ConfigMap
{{ include "novaflow.metadata" (list . "layout") }}
data:
  {{- range $field, $value := $layout }}
  {{ $field }}: {{ quote $value }}
  {{- end }}

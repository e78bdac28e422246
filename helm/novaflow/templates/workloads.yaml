{{- range $service := list "coordinator" "scheduler" "trigger" "api" }}
{{ include "novaflow.workload" (dict "root" $ "service" $service "values" (get $.Values $service)) }}
{{- end }}
{{- range $pool, $values := .Values.workers }}
{{ include "novaflow.workload" (dict "root" $ "service" "worker" "pool" $pool "values" $values) }}
{{- end }}

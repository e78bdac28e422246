{{- if not .Values.tls.existingSecret }}
apiVersion: v1
kind: Secret
{{ include "novaflow.metadata" (list . "tls") }}
  annotations: { helm.sh/resource-policy: keep }
type: kubernetes.io/tls
{{- with lookup "v1" "Secret" .Release.Namespace (include "novaflow.tlsSecret" .) }}
data: {{ toJson .data }}
{{- else }}
{{- $coordinators := printf "*.%s-coordinator.%s.svc" .Release.Name .Release.Namespace }}
{{- $names := concat (list $coordinators (include "novaflow.apiHost" .) (printf "%s-api" .Release.Name) "localhost") .Values.api.hosts }}
{{- $authority := genCA (printf "%s authority" .Release.Name) 3650 }}
{{- $certificate := genSignedCert .Release.Name (list "127.0.0.1") $names 3650 $authority }}
data:
  ca.crt: {{ b64enc $authority.Cert }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
{{- end }}
{{- end }}
{{- if not .Values.encryption.existingSecret }}
---
apiVersion: v1
kind: Secret
{{ include "novaflow.metadata" (list . "encryption") }}
  annotations: { helm.sh/resource-policy: keep }
{{- with lookup "v1" "Secret" .Release.Namespace (printf "%s-encryption" .Release.Name) }}
data: {{ toJson .data }}
{{- else }}
data:
  keys: {{ printf "first %s\n" (randBytes 32) | b64enc }}
{{- end }}
{{- end }}

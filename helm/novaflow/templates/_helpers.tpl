{{/* Labels that select all pods of the release. */}}
{{- define "novaflow.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* Metadata of an object, from a list of the root and the end of its name. It ends with the labels. */}}
{{- define "novaflow.metadata" -}}
{{- $root := first . -}}
metadata:
  name: {{ $root.Release.Name }}-{{ last . }}
  namespace: {{ $root.Release.Namespace }}
  labels:
    {{- include "novaflow.selector" $root | nindent 4 }}
    app.kubernetes.io/version: {{ $root.Chart.AppVersion | quote }}
    app.kubernetes.io/managed-by: {{ $root.Release.Service }}
{{- end }}

{{- define "novaflow.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" .Release.Name) }}
{{- end }}

{{- define "novaflow.apiHost" -}}
{{ .Release.Name }}-api.{{ .Release.Namespace }}.svc
{{- end }}

{{/* Addresses of all coordinators, separated by commas. */}}
{{- define "novaflow.coordinators" -}}
{{- range $pod := until (int .Values.coordinator.replicas) -}}
{{ if $pod }},{{ end }}http://{{ $.Release.Name }}-coordinator-{{ $pod }}.{{ $.Release.Name }}-coordinator.{{ $.Release.Namespace }}.svc:7710
{{- end -}}
{{- end }}

{{/* TOML with dotted keys, from a list of a prefix and a map. toToml would write all numbers of a values file as floats. */}}
{{- define "novaflow.toml" -}}
{{- range $key, $value := last . -}}
{{- $path := print (first $) (regexMatch "^\\w+$" $key | ternary $key (toJson $key)) -}}
{{- if kindIs "map" $value -}}
{{ include "novaflow.toml" (list (print $path ".") $value) }}
{{- else -}}
{{ $path }} = {{ toJson $value }}{{ "\n" }}
{{- end -}}
{{- end -}}
{{- end }}

{{/* The part of a pod that the restricted security level needs, and the credentials for its image. */}}
{{- define "novaflow.pod" -}}
# Variables such as NOVA_API_PORT would be taken for settings.
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- end }}

{{/* A container of `nova`. It ends with the variables, with which `kubectl exec … nova admin` works. */}}
{{- define "novaflow.container" -}}
image: "{{ required "image.repository: name the image that you have built from helm/Dockerfile" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
env:
  - { name: NOVA_CERTS, value: /etc/nova/tls }
  - { name: NOVA_COORDINATORS, value: {{ include "novaflow.coordinators" . | quote }} }
{{- end }}

{{- define "novaflow.tlsVolume" -}}
name: tls
secret:
  secretName: {{ include "novaflow.tlsSecret" . }}
  items:
    - { key: ca.crt, path: ca.pem }
    - { key: tls.crt, path: operator.pem }
    - { key: tls.key, path: operator-key.pem }
{{- end }}

apiVersion: v1
kind: Service
{{ include "novaflow.metadata" (list . "coordinator") }}
spec:
  clusterIP: None
  # Members must find each other to become ready.
  publishNotReadyAddresses: true
  ports: [{ name: cluster, port: 7710 }]
  selector:
    {{- include "novaflow.selector" . | nindent 4 }}
    app.kubernetes.io/component: coordinator
---
apiVersion: v1
kind: Service
{{ include "novaflow.metadata" (list . "api") }}
  annotations: {{ toJson .Values.api.service.annotations }}
spec:
  type: {{ .Values.api.service.type }}
  ports: [{ name: https, port: 7700, appProtocol: https }]
  selector:
    {{- include "novaflow.selector" . | nindent 4 }}
    app.kubernetes.io/component: api
{{- if .Values.networkPolicy.enabled }}
{{- $all := dict "matchLabels" (include "novaflow.selector" . | fromYaml) | toJson }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "novaflow.metadata" (list . "ingress") }}
spec:
  podSelector: {{ $all }}
  policyTypes: [Ingress]
  ingress:
    - { ports: [{ port: 7710 }], from: [{ podSelector: {{ $all }} }] }
    - { ports: [{ port: 7700 }], from: {{ toJson .Values.networkPolicy.apiFrom }} }
    {{- if .Values.keda.enabled }}
    - { ports: [{ port: 7701 }], from: [{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: {{ quote .Values.keda.namespace }} } } }] }
    {{- end }}
    {{- with .Values.networkPolicy.metricsFrom }}
    - { ports: [{ port: 9090 }, { port: 7700 }], from: {{ toJson . }} }
    {{- end }}
{{- end }}

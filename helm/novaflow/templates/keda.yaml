{{- if .Values.keda.enabled }}
apiVersion: v1
kind: Service
{{ include "novaflow.metadata" (list . "scaler") }}
spec:
  ports: [{ name: grpc, port: 7701 }]
  selector:
    {{- include "novaflow.selector" . | nindent 4 }}
    app.kubernetes.io/component: api
{{- range $pool, $values := .Values.workers }}
{{- if $values.autoscaled }}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
{{ include "novaflow.metadata" (list $ (print "worker-" $pool)) }}
spec:
  scaleTargetRef: { kind: StatefulSet, name: {{ $.Release.Name }}-worker-{{ $pool }} }
  pollingInterval: 5
  # The wanted size already has its limits and its cooldown.
  maxReplicaCount: 4096
  cooldownPeriod: 0
  advanced: { horizontalPodAutoscalerConfig: { behavior: { scaleDown: { stabilizationWindowSeconds: 0 } } } }
  triggers:
    - type: external
      metadata: { scalerAddress: "{{ $.Release.Name }}-scaler.{{ $.Release.Namespace }}.svc:7701", pool: {{ quote $pool }} }
{{- end }}
{{- end }}
{{- end }}

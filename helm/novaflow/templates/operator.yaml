{{- if .Values.operator.enabled }}
{{- $name := printf "%s-operator" .Release.Name }}
{{- $global := printf "%s.%s" $name .Release.Namespace }}
{{- $subjects := dict "kind" "ServiceAccount" "name" $name "namespace" .Release.Namespace | list | toJson }}
{{ include "novaflow.workload" (dict "root" $ "service" "operator" "values" (set (deepCopy .Values.operator) "serviceAccountName" $name)) }}
---
apiVersion: v1
kind: ServiceAccount
{{ include "novaflow.metadata" (list . "operator") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "novaflow.metadata" (list . "operator") }}
rules:
  - { apiGroups: [novaflow.dev], resources: [workerpools], verbs: [list] }
  - { apiGroups: [novaflow.dev], resources: [workerpools/status], verbs: [patch] }
  - { apiGroups: [apps], resources: [statefulsets], verbs: [get, create, patch] }
  - { apiGroups: [""], resources: [pods], verbs: [list] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "novaflow.metadata" (list . "operator") }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects: {{ $subjects }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: {{ $global }} }
rules: [{ apiGroups: [""], resources: [nodes], verbs: [list] }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: {{ $global }} }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $global }} }
subjects: {{ $subjects }}
{{- end }}

{{/* ConfigMap, disruption budget and pods of a service. Takes `root`, `service`, its `values`, and the `pool` of workers. */}}
{{- define "novaflow.workload" -}}
{{- $root := .root -}}
{{- $component := list .service .pool | compact | join "-" -}}
{{- $metadata := include "novaflow.metadata" (list $root $component) -}}
{{- $own := deepCopy $root.Values.defaults -}}
{{- range $field, $value := .values }}{{ $_ := set $own $field $value }}{{ end -}}
{{- $settings := mergeOverwrite (include "novaflow.settings" . | fromYaml) (deepCopy ($own.config | default dict)) -}}
{{- $selector := set (include "novaflow.selector" $root | fromYaml) "app.kubernetes.io/component" $component -}}
{{- $labels := set (deepCopy $selector) "novaflow.dev/service" .service -}}
{{- $isCoordinator := eq .service "coordinator" -}}
{{- $isApi := eq .service "api" -}}
{{- $hasIdentity := has .service (list "coordinator" "api" "worker") -}}
{{- $usesBus := not (has .service (list "coordinator" "operator")) -}}
{{- $strimzi := and $usesBus $root.Values.kafka.strimzi.enabled -}}
{{- $kafkaSecret := and $usesBus (not $strimzi) $root.Values.kafka.existingSecret -}}
{{- $context := dict "root" $root "own" $own "service" .service "kafkaSecret" $kafkaSecret "usesBus" $usesBus "strimzi" $strimzi }}
---
apiVersion: v1
kind: ConfigMap
{{ $metadata }}
data:
  {{- if $isCoordinator }}
  {{- range $pod := until (int $own.replicas) }}
  {{- $member := set (deepCopy $settings) "member" (add1 $pod) }}
  {{- with get $own.replaced (toString $pod) }}{{ $_ := set (set $member "member" .) "members" list }}{{ end }}
  {{ $pod }}.toml: |
    {{- include "novaflow.toml" (list "" $member) | trim | nindent 4 }}
  {{- end }}
  {{- else }}
  nova.toml: |
    {{- include "novaflow.toml" (list "" $settings) | trim | nindent 4 }}
  {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ $metadata }}
spec:
  maxUnavailable: {{ eq .service "worker" | ternary "25%" 1 }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector: { matchLabels: {{ toJson $selector }} }
---
apiVersion: apps/v1
kind: {{ ternary "StatefulSet" "Deployment" $hasIdentity }}
{{ $metadata }}
spec:
  {{- if not $own.autoscaled }}
  replicas: {{ $own.replicas }}
  {{- end }}
  minReadySeconds: {{ $own.minReadySeconds }}
  selector: { matchLabels: {{ toJson $selector }} }
  {{- if $hasIdentity }}
  serviceName: {{ $root.Release.Name }}-{{ $component }}
  # A new cluster only begins when all its members run. Upgrades still replace one pod at a time.
  podManagementPolicy: Parallel
  {{- end }}
  {{- with $own.storage }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ .size }} } }
        {{- with .className }}
        storageClassName: {{ . }}
        {{- end }}
  {{- end }}
  template:
    metadata:
      labels: {{ toJson $labels }}
      annotations: {{ set (deepCopy $own.podAnnotations) "checksum/config" (toJson $settings | sha256sum) | toJson }}
    spec:
      {{- include "novaflow.pod" $root | nindent 6 }}
      automountServiceAccountToken: {{ eq .service "operator" }}
      terminationGracePeriodSeconds: {{ div ($settings.drain_ms | default 0) 1000 | add 30 }}
      {{- range $field := list "nodeSelector" "tolerations" "affinity" "priorityClassName" "serviceAccountName" }}
      {{- with get $own $field }}
      {{ $field }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - { topologyKey: {{ . }}, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, labelSelector: { matchLabels: {{ toJson $selector }} } }
        {{- end }}
      {{- if not $isCoordinator }}
      initContainers:
        # Coordinators are upgraded first.
        - name: coordinators
          command: [nova, admin, wait]
          {{- include "novaflow.serviceContainer" $context | nindent 10 }}
        {{- if and $usesBus $root.Values.kafka.createTopics }}
        - name: topics
          command: [nova, admin, topics, --config=/etc/nova/config/nova.toml, --shards={{ $root.Values.shards }}, --inboxes={{ $root.Values.inboxes }}]
          {{- include "novaflow.serviceContainer" $context | nindent 10 }}
        {{- end }}
      {{- end }}
      containers:
        - name: nova
          command: [nova, serve, {{ .service }}]
          args:
            - --config=/etc/nova/config/{{ ternary "$(POD_INDEX)" "nova" $isCoordinator }}.toml
            {{- if $isApi }}
            - --set=instance=$(POD_INDEX)
            {{- else if .pool }}
            - --set=name=$(POD_NAME)
            {{- end }}
          {{- include "novaflow.serviceContainer" $context | nindent 10 }}
          ports:
            - {{ ternary "{ name: https, containerPort: 7700 }" "{ name: metrics, containerPort: 9090 }" $isApi }}
            {{- if $isCoordinator }}
            - { name: cluster, containerPort: 7710 }
            {{- end }}
          {{- $port := ternary "port: https, scheme: HTTPS" "port: metrics" $isApi }}
          # Reading a large log, or converting a history, can take many minutes.
          startupProbe: { httpGet: { path: /healthz, {{ $port }} }, periodSeconds: 2, failureThreshold: 900 }
          livenessProbe: { httpGet: { path: /healthz, {{ $port }} }, timeoutSeconds: 5, failureThreshold: 6 }
          readinessProbe: { httpGet: { path: /readyz, {{ $port }} }, timeoutSeconds: 3, periodSeconds: 3 }
          {{- if $isApi }}
          # Requests still arrive until every node knows that the pod ends.
          lifecycle: { preStop: { sleep: { seconds: 5 } } }
          {{- end }}
      volumes:
        - { name: config, configMap: { name: {{ $root.Release.Name }}-{{ $component }} } }
        - { name: tmp, emptyDir: {} }
        - {{ include "novaflow.tlsVolume" $root | indent 10 | trim }}
        {{- if not $own.storage }}
        - { name: data, emptyDir: {} }
        {{- end }}
        {{- if $usesBus }}
        - { name: encryption, secret: { secretName: {{ $root.Values.encryption.existingSecret | default (printf "%s-encryption" $root.Release.Name) }} } }
        {{- end }}
        {{- if $strimzi }}
        - name: kafka
          projected:
            sources:
              - secret: { name: {{ $root.Release.Name }}-bus-cluster-ca-cert, items: [{ key: ca.crt, path: ca.crt }] }
              - secret: { name: {{ $root.Release.Name }}-bus-user, items: [{ key: user.crt, path: user.crt }, { key: user.key, path: user.key }] }
        {{- end }}
        {{- with $kafkaSecret }}
        - { name: kafka, secret: { secretName: {{ . }} } }
        {{- end }}
        {{- if $isApi }}
        - { name: https, secret: { secretName: {{ $own.httpsSecret | default (include "novaflow.tlsSecret" $root) }} } }
        {{- end }}
        {{- range $own.volumes }}
        - {{ toJson . }}
        {{- end }}
{{- end }}

{{/* What all containers of a service have. */}}
{{- define "novaflow.serviceContainer" -}}
{{ include "novaflow.container" .root }}
  - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
  - { name: POD_INDEX, valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } } }
  {{- with .kafkaSecret }}
  - { name: NOVA_KAFKA_PROPERTIES, valueFrom: { secretKeyRef: { name: {{ . }}, key: properties } } }
  - { name: NOVA_{{ upper $.service }}_BUS__PROPERTIES, value: $(NOVA_KAFKA_PROPERTIES) }
  {{- end }}
  {{- with and (eq .service "api") .root.Values.history.existingSecret }}
  - { name: NOVA_API_HISTORY_URL, valueFrom: { secretKeyRef: { name: {{ . }}, key: url } } }
  {{- end }}
  {{- range .own.env }}
  - {{ toJson . }}
  {{- end }}
envFrom: {{ toJson .own.envFrom }}
resources: {{ toJson .own.resources }}
volumeMounts:
  - { name: data, mountPath: /var/lib/nova }
  - { name: tmp, mountPath: /tmp }
  {{- range $name, $isUsed := dict "config" true "tls" true "encryption" .usesBus "kafka" (or .kafkaSecret .strimzi) "https" (eq .service "api") }}
  {{- if $isUsed }}
  - { name: {{ $name }}, mountPath: /etc/nova/{{ $name }}, readOnly: true }
  {{- end }}
  {{- end }}
  {{- range .own.volumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

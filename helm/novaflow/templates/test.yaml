apiVersion: v1
kind: Pod
{{ include "novaflow.metadata" (list . "test") }}
  annotations: { helm.sh/hook: test }
spec:
  automountServiceAccountToken: false
  restartPolicy: Never
  {{- include "novaflow.pod" . | nindent 2 }}
  containers:
    - name: doctor
      # Warnings have the exit code 1, and do not fail the test.
      command: [sh, -c, "nova doctor || [ $? = 1 ]"]
      {{- include "novaflow.container" . | nindent 6 }}
      volumeMounts: [{ name: tls, mountPath: /etc/nova/tls, readOnly: true }]
  volumes:
    - {{ include "novaflow.tlsVolume" . | indent 6 | trim }}

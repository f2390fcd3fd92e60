# A hook, because a pod cannot tell a scale-down from a restart, and could not call it off if the drain failed.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "cyclades.name" . }}-drain
  labels: {{- include "cyclades.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  template:
    metadata:
      labels: {{- include "cyclades.labels" . | nindent 8 }}
    spec:
      {{- include "cyclades.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - {{- include "cyclades.container" (list . "drain") | nindent 10 }}
          args: [{{ int .Values.replicas | quote }}]

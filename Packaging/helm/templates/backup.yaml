{{- if .Values.backup.destination }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "cyclades.name" . }}-backup
  labels: {{- include "cyclades.labels" . | nindent 4 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: {{ int (.Values.backup.deadlineSeconds | default 43200) }}
      template:
        metadata:
          labels: {{- include "cyclades.labels" . | nindent 12 }}
        spec:
          {{- include "cyclades.pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - {{- include "cyclades.container" (list . "backup") | nindent 14 }}
              args: [{{ .Values.backup.destination | replace "$" "$$" | quote }}]
              envFrom:
                - secretRef:
                    name: {{ required "backup.secret must name the Secret with the S3 credentials" .Values.backup.secret | quote }}
{{- end }}

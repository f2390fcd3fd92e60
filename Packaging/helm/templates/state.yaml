{{- /* Pods read this when they start, so a change restarts none. */}}
{{- $name := include "cyclades.name" . }}
{{- $wasFounded := eq (dig "data" "cluster-state" "" (lookup "v1" "ConfigMap" .Release.Namespace $name)) "existing" }}
{{- $isRunning := gt (int (dig "status" "readyReplicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name))) 0 }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "cyclades.labels" . | nindent 4 }}
data:
  cluster-state: {{ .Values.clusterState | default (or $wasFounded $isRunning | ternary "existing" "new") | quote }}

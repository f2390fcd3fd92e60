{{- /* Pods read these when they start, so a change restarts none. If either says so, they found no cluster. */}}
{{- $name := include "cyclades.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $recorded := dig "data" "founded" "" (lookup "v1" "ConfigMap" $namespace (print $name "-founded")) }}
{{- $wasFounded := or (eq $recorded "true") (eq (dig "data" "cluster-state" "" (lookup "v1" "ConfigMap" $namespace $name)) "existing") }}
{{- if and $wasFounded .Release.IsInstall }}
{{- /* The record of an uninstalled release counts only while one of its volumes is left. */}}
{{- $wasFounded = false }}
{{- range until 32 }}
{{- $wasFounded = or $wasFounded (not (empty (lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-%d" $name .)))) }}
{{- end }}
{{- end }}
{{- $isRunning := gt (int (dig "status" "readyReplicas" 0 (lookup "apps/v1" "StatefulSet" $namespace $name))) 0 }}
{{- if and (eq (toString .Values.clusterState) "new") $wasFounded (not $isRunning) }}
{{- fail (printf "clusterState is new, but the cluster was founded. Set it to existing. To found an empty cluster instead, first run: kubectl delete configmap %s %s-founded" $name $name) }}
{{- end }}
{{- $isFounded := or $wasFounded $isRunning (eq (toString .Values.clusterState) "existing") }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "cyclades.labels" . | nindent 4 }}
data:
  cluster-state: {{ ternary "existing" "new" $isFounded }}
{{- if ne $isFounded (eq $recorded "true") }}
---
# A hook, because a rollback restores all other objects of a release.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-founded
  labels: {{- include "cyclades.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1"
    argocd.argoproj.io/sync-options: Prune=false
data:
  founded: {{ quote $isFounded }}
{{- end }}

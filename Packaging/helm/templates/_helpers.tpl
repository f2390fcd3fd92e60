{{/* Short enough for the longest suffix, since a CronJob's name has at most 52 characters. */}}
{{- define "cyclades.name" -}}
{{ contains "cyclades" .Release.Name | ternary .Release.Name (print .Release.Name "-cyclades") | trunc 45 | trimSuffix "-" }}
{{- end }}

{{- define "cyclades.domain" -}}
{{ include "cyclades.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "cyclades.labels" -}}
app.kubernetes.io/name: cyclades
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "cyclades.selector" -}}
{{ include "cyclades.labels" . }}
app.kubernetes.io/component: node
{{- end }}

{{/* These are empty for no. With --reuse-values, values that an earlier chart lacked are missing. */}}
{{- define "cyclades.hasPassword" -}}
{{ if not (or .Values.users.secret (hasKey (.Values.settings | default dict) "tls-client-roots")) }}yes{{ end }}
{{- end }}

{{/* The Secret with the cluster's secret and the password, unless certificates and users replace both. */}}
{{- define "cyclades.credentials" -}}
{{- if or (not .Values.tls.secret) (include "cyclades.hasPassword" .) -}}
{{ (.Values.credentials).secret | default (print (include "cyclades.name" .) "-credentials") }}
{{- end }}
{{- end }}

{{/* Under `helm template` and Argo CD, lookup finds nothing. An API server returns a list, if only an empty one. */}}
{{- define "cyclades.seesCluster" -}}
{{ if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}yes{{ end }}
{{- end }}

{{/* What the pods of nodes and of jobs share. */}}
{{- define "cyclades.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
volumes:
  - {name: tmp, emptyDir: {}}
  {{- range $name := list "tls" "users" }}
  {{- with (index $.Values $name).secret }}
  - {name: {{ $name }}, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
  {{- end }}
  {{- end }}
  {{- with include "cyclades.credentials" . }}
  - {name: credentials, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
  {{- end }}
{{- end }}

{{/* Takes the root context and the name of a script in files/. */}}
{{- define "cyclades.container" -}}
{{- $script := last . }}
{{- with first . -}}
name: {{ $script }}
image: {{ print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- if ne $script "node" }}
resources: {{ toJson (.Values.jobResources | default .Values.resources) }}
{{- end }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
command:
  - /bin/bash
  - -euc
  - |
    {{- print (.Files.Get "files/common.sh") (.Files.Get (printf "files/%s.sh" $script)) | trim | nindent 4 }}
  - {{ $script }}
volumeMounts:
  - {name: tmp, mountPath: /tmp}
  {{- if eq $script "node" }}
  - {name: data, mountPath: /var/lib/cyclades}
  {{- end }}
  {{- if .Values.tls.secret }}
  - {name: tls, mountPath: /etc/cyclades/tls, readOnly: true}
  {{- end }}
  {{- if .Values.users.secret }}
  - {name: users, mountPath: /etc/cyclades/users, readOnly: true}
  {{- end }}
  {{- if include "cyclades.credentials" . }}
  - {name: credentials, mountPath: /etc/cyclades/credentials, readOnly: true}
  {{- end }}
env:
  - {name: CLUSTER, value: {{ include "cyclades.name" . | quote }}}
  - {name: DOMAIN, value: {{ include "cyclades.domain" . | quote }}}
  - {name: FOUNDERS, value: {{ int .Values.founders | quote }}}
  {{- if eq $script "node" }}
  - {name: SHARDS, value: {{ .Values.shards | quote }}}
  - {name: SPARE_SHARDS, value: {{ get (.Values.settings | default dict) "spare-shards" | quote }}}
  - {name: CLUSTER_STATE, valueFrom: {configMapKeyRef: {name: {{ include "cyclades.name" . | quote }}, key: cluster-state}}}
  - name: FOUNDED
    valueFrom: {configMapKeyRef: {name: {{ include "cyclades.name" . }}-founded, key: founded, optional: true}}
  - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
  - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
  - {name: ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
  {{- end }}
  {{- if .Values.tls.secret }}
  - {name: CYCLADES_TLS_ROOTS, value: /etc/cyclades/tls/ca.crt}
  - {name: CYCLADES_TLS_CERTIFICATE, value: /etc/cyclades/tls/tls.crt}
  - {name: CYCLADES_TLS_KEY, value: /etc/cyclades/tls/tls.key}
  {{- if include "cyclades.hasPassword" . }}
  - name: CYCLADES_PASSWORD
    valueFrom: {secretKeyRef: {name: {{ include "cyclades.credentials" . | quote }}, key: password}}
  {{- end }}
  {{- else }}
  - {name: CYCLADES_SECRET_FILE, value: /etc/cyclades/credentials/secret}
  {{- end }}
  {{- if .Values.insecure }}
  - {name: CYCLADES_INSECURE, value: "1"}
  {{- end }}
  {{- with .Values.users.secret }}
  - {name: CYCLADES_USER, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: username}}}
  - {name: CYCLADES_PASSWORD, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: password}}}
  {{- end }}
{{- end }}
{{- end }}

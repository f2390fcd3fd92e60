{{- $name := include "cyclades.credentials" . }}
{{- if and $name (include "cyclades.seesCluster" .) }}
{{- $found := lookup "v1" "Secret" .Release.Namespace $name }}
{{- $inUse := dig "metadata" "annotations" "cyclades/credentials" "" (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "cyclades.name" .)) }}
{{- if and $inUse (ne $inUse $name) (not (.Values.credentials).secret) }}
{{- fail (printf "the nodes use the Secret %s. Set credentials.secret=%s" $inUse $inUse) }}
{{- else if $found }}
{{- range $key, $isNeeded := dict "secret" (not .Values.tls.secret) "password" (include "cyclades.hasPassword" .) }}
{{- if and $isNeeded (not (dig "data" $key "" $found)) }}
{{- fail (printf "the Secret %s has no key '%s'. Add it, or set credentials.secret to another Secret" $name $key) }}
{{- end }}
{{- end }}
{{- else if eq $inUse $name }}
{{- fail (printf "the Secret %s is gone, and a new one would lock out nodes and clients. Create it again from the files in /etc/cyclades/credentials of a pod, or set credentials.secret" $name) }}
{{- else if not (.Values.credentials).secret }}
# A hook that is rendered only once, so that no upgrade, rollback or uninstallation changes it.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "cyclades.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1"
data:
  secret: {{ randAlphaNum 48 | b64enc }}
  password: {{ randAlphaNum 32 | b64enc }}
{{- end }}
{{- end }}

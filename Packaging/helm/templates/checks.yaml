{{- range $name := list "founders" "replicas" }}
{{- if not (index $.Values $name | toString | regexMatch "^[0-9]+$") }}
{{- fail (printf "%s is '%v', but must be a whole number" $name (index $.Values $name)) }}
{{- end }}
{{- end }}
{{- $founders := int .Values.founders }}
{{- $replicas := int .Values.replicas }}
{{- if lt $founders 3 }}
{{- fail (printf "founders is %d, but must be at least 3: fewer survive no failure" $founders) }}
{{- else if eq (mod $founders 2) 0 }}
{{- fail (printf "founders is %d, but must be odd: an even number survives no more failures than one less" $founders) }}
{{- else if or (lt $replicas $founders) (gt $replicas 32) }}
{{- fail (printf "replicas is %d, but must be from %d (founders) to 32" $replicas $founders) }}
{{- else if not (has (toString .Values.shards) (list "auto" 1 2 4 8 16 32 64 128 256 512 1024 | toStrings)) }}
{{- fail (printf "shards is %v, but must be auto or a power of two up to 1024" .Values.shards) }}
{{- else if not (has (.Values.clusterState | default "") (list "" "new" "existing")) }}
{{- fail (printf "clusterState is '%v', but must be new, existing or empty" .Values.clusterState) }}
{{- else if not (kindIs "bool" (.Values.insecure | default false)) }}
{{- fail (printf "insecure is '%v', but must be true or false, without quotes" .Values.insecure) }}
{{- else if hasKey .Values "replicaCount" }}
{{- fail "replicaCount is not a value of this chart: set replicas" }}
{{- end }}

{{- range list "id" "data" "peers" "join" "cluster" "cluster-state" "shards" "plain" "listen" "peer-listen" "http"
  "secret-file" "password-file" "insecure" }}
{{- if hasKey ($.Values.settings | default dict) . }}
{{- fail (printf "settings.%s cannot be set, because the chart sets it" .) }}
{{- end }}
{{- end }}

{{- range $name, $value := .Values.settings }}
{{- if kindIs "invalid" $value }}
{{- fail (printf "settings.%s has no value" $name) }}
{{- end }}
{{- end }}

{{- with .Values.backup.destination }}
{{- if not (hasPrefix "s3://" .) }}
{{- fail (printf "backup.destination is '%s', but must be s3://BUCKET/PREFIX" .) }}
{{- end }}
{{- end }}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "cyclades.name" .) }}
{{- $recorded := .metadata.annotations }}
{{- range $name := list "founders" "shards" }}
{{- $old := get $recorded (print "cyclades/" $name) }}
{{- if ne $old (index $.Values $name | toString) }}
{{- fail (printf "%s must stay %s, as at installation" $name $old) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* A node that insists on a credential cannot reach those that have none, so the rollout would stall. */}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "cyclades.name" .) }}
{{- if and $running (not .Values.insecure) }}
{{- $wasInsecure := get $running.metadata.annotations "cyclades/insecure" }}
{{- $hadTLS := contains "--tls-certificate" (toJson $running.spec.template) }}
{{- if and (not $wasInsecure) (or (not $hadTLS) (include "cyclades.credentials" .)) }}
{{- fail "the running nodes or their clients have no credential. Upgrade with insecure=true, give the clients the password, then upgrade with insecure=false" }}
{{- else if and (eq $wasInsecure "true") (ne (dig "status" "currentRevision" "" $running) (dig "status" "updateRevision" "" $running)) }}
{{- fail "the last rollout has not ended, so some nodes may have no credential. Wait for it, or keep insecure=true" }}
{{- end }}
{{- end }}

{{- if not (include "cyclades.seesCluster" .) }}
{{- $missing := list }}
{{- if not .Values.clusterState }}
{{- $missing = append $missing "Set clusterState to new for the installation, and to existing once the pods are ready." }}
{{- end }}
{{- if and (include "cyclades.credentials" .) (not (.Values.credentials).secret) }}
{{- $missing = append $missing "Set credentials.secret to a Secret with the keys secret and password. If the running nodes have no secret yet, first roll out with insecure=true." }}
{{- end }}
{{- if $missing }}
{{- fail (print "the chart cannot look at the cluster, as under helm template and Argo CD. " (join " " $missing)) }}
{{- end }}
{{- end }}

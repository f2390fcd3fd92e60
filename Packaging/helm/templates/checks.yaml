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
{{- else if hasKey .Values "replicaCount" }}
{{- fail "replicaCount is not a value of this chart: set replicas" }}
{{- end }}

{{- range list "id" "data" "peers" "join" "cluster" "cluster-state" "shards" "plain" "listen" "peer-listen" "http" }}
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

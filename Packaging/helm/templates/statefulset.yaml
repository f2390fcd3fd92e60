apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "cyclades.name" . }}
  labels: {{- include "cyclades.labels" . | nindent 4 }}
  annotations:
    cyclades/founders: {{ int .Values.founders | quote }}
    cyclades/shards: {{ .Values.shards | quote }}
    cyclades/credentials: {{ include "cyclades.credentials" . | quote }}
    cyclades/insecure: {{ .Values.insecure | default false | quote }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ include "cyclades.name" . }}-nodes
  # No pod is ready until all founders run, so they must start at once. A rollout still replaces one at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "cyclades.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "cyclades.selector" . | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "cyclades.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 60
      affinity: {{ toJson .Values.affinity }}
      topologySpreadConstraints:
        {{- range $key, $rule := dict "topology.kubernetes.io/zone" .Values.zoneSpread "kubernetes.io/hostname" "ScheduleAnyway" }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: {{ $rule }}
          labelSelector:
            matchLabels: {{- include "cyclades.selector" $ | nindent 14 }}
        {{- end }}
      containers:
        - {{- include "cyclades.container" (list . "node") | nindent 10 }}
          args:
            - --data=/var/lib/cyclades/data
            {{- if .Values.tls.secret }}
            - --tls-certificate=/etc/cyclades/tls/tls.crt
            - --tls-key=/etc/cyclades/tls/tls.key
            - --tls-roots=/etc/cyclades/tls/ca.crt
            {{- else }}
            - --secret-file=/etc/cyclades/credentials/secret
            {{- end }}
            {{- if .Values.insecure }}
            - --insecure
            {{- else if include "cyclades.hasPassword" . }}
            - --password-file=/etc/cyclades/credentials/password
            {{- end }}
            {{- if .Values.users.secret }}
            - --users-file=/etc/cyclades/users/users.acl
            {{- end }}
            {{- range $name, $value := omit (.Values.settings | default dict) "spare-shards" }}
            {{- /* As JSON, a large number gets no exponent. Kubernetes would expand $(NAME). */}}
            - {{ printf "--%s=%s" $name (kindIs "string" $value | ternary $value (toJson $value)) | replace "$" "$$" | quote }}
            {{- end }}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: redis-cluster, containerPort: 7001}
            - {name: peer, containerPort: 7201}
            - {name: http, containerPort: 7301}
          {{- $scheme := empty .Values.tls.secret | ternary "HTTP" "HTTPS" }}
          # A founder passes while it waits for the others. A joining pod first waits for a founder.
          startupProbe:
            httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
          livenessProbe:
            httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # It first succeeds when the node votes again, which is what a rollout waits for.
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          lifecycle:
            # Serves on until the Service has stopped sending new connections.
            preStop:
              exec: {command: [sleep, "3"]}
          resources: {{ toJson .Values.resources }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.storage.size }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "cyclades.name" . }}
  labels: {{- include "cyclades.labels" . | nindent 4 }}
spec:
  # A shard has three replicas, however many nodes there are.
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "cyclades.selector" . | nindent 6 }}

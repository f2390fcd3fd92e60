{{- $policy := .Values.networkPolicy | default dict }}
{{- if dig "enabled" true $policy }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "cyclades.name" . }}
  labels: {{- include "cyclades.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "cyclades.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  # No policy blocks the kubelet's probes. A rule without `from` admits everyone.
  ingress:
    - ports: [{port: 7201}]
      from:
        - podSelector:
            matchLabels: {{- include "cyclades.selector" . | nindent 14 }}
    # Nodes that join, and the Jobs that drain and back up.
    - ports: [{port: 6379}, {port: 7001}]
      from:
        - podSelector:
            matchLabels: {{- include "cyclades.labels" . | nindent 14 }}
    - ports: [{port: 6379}, {port: 7001}]
      {{- with $policy.clients }}
      from: {{ toJson . }}
      {{- end }}
    - ports: [{port: 7301}]
      {{- with $policy.scrapers }}
      from: {{ toJson . }}
      {{- end }}
{{- end }}

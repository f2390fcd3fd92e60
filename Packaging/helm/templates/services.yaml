apiVersion: v1
kind: Service
metadata:
  name: {{ include "cyclades.name" . }}
  labels: {{- include "cyclades.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "cyclades.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
    - {name: redis-cluster, port: 7001, targetPort: redis-cluster}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "cyclades.name" . }}-nodes
  labels: {{- include "cyclades.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes must find each other before any is ready.
  publishNotReadyAddresses: true
  selector: {{- include "cyclades.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379}
    - {name: redis-cluster, port: 7001}
    - {name: peer, port: 7201}
    - {name: http, port: 7301}

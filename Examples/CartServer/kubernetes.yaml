# kubectl apply -f kubernetes.yaml, with the image of the Dockerfile. See docs/apps/deployment.md.
apiVersion: v1
kind: Service
metadata:
  name: carts
spec:
  selector: {app: carts}
  ports:
    - {name: api, port: 80, targetPort: api}
---
apiVersion: v1
kind: Service
metadata:
  name: carts-nodes
spec:
  clusterIP: None
  # Nodes must find each other before any is ready.
  publishNotReadyAddresses: true
  selector: {app: carts}
  ports:
    - {name: peer, port: 7300}
    - {name: monitor, port: 7301}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: carts
spec:
  # A cart has three replicas, however many nodes there are.
  maxUnavailable: 1
  selector:
    matchLabels: {app: carts}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: carts
spec:
  # `kubectl scale` sets the number of replicas. One in this file would undo that at the next apply.
  serviceName: carts-nodes
  # No pod is ready without a quorum, so all must start at once. A rollout still replaces one at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: carts}
  template:
    metadata:
      labels: {app: carts}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: carts}
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: carts}
      containers:
        - name: carts
          image: cart-server
          imagePullPolicy: IfNotPresent
          command: [CartServer]
          env:
            - {name: CYCLADES_CLUSTER, value: carts}
            # Every pod that there may be, so that scaling restarts none.
            - name: CYCLADES_PEERS
              value: |
                1=carts-0.carts-nodes:7300
                2=carts-1.carts-nodes:7300
                3=carts-2.carts-nodes:7300
                4=carts-3.carts-nodes:7300
                5=carts-4.carts-nodes:7300
            - {name: CYCLADES_FOUNDERS, value: "3"}
            # Create this ConfigMap once the cluster runs, so that empty volumes never found a second one.
            - name: CYCLADES_CLUSTER_STATE
              valueFrom:
                configMapKeyRef: {name: carts, key: cluster-state, optional: true}
            - {name: CYCLADES_DATA, value: /var/lib/carts/data}
            - {name: CYCLADES_LISTEN, value: "0.0.0.0:7300"}
            - {name: CYCLADES_HTTP, value: "0.0.0.0:7301"}
            - name: CYCLADES_ZONE
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
            - {name: LISTEN_HOST, value: 0.0.0.0}
            - {name: PORT, value: "8080"}
            - {name: ADMIN_PORT, value: "8081"}
          ports:
            - {name: api, containerPort: 8080}
            - {name: peer, containerPort: 7300}
            - {name: monitor, containerPort: 7301}
          startupProbe:
            httpGet: {path: /livez, port: monitor}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 30
          livenessProbe:
            httpGet: {path: /livez, port: monitor}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: monitor}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          lifecycle:
            # Serves on until the Service has stopped sending new connections.
            preStop:
              exec: {command: [sleep, "3"]}
          resources:
            requests: {cpu: 500m, memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/carts}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}

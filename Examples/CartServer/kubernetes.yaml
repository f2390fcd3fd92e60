# kubectl apply -f kubernetes.yaml, with the image of the Dockerfile. See docs/apps/deployment.md.

# The Job below adds the cluster's secret, and the password of the port `monitor`. A later apply keeps both.
apiVersion: v1
kind: Secret
metadata:
  name: carts
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: carts-secret
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: carts-secret
rules:
  - {apiGroups: [""], resources: [secrets], resourceNames: [carts], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: carts-secret
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: carts-secret}
subjects:
  - {kind: ServiceAccount, name: carts-secret}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: carts-secret
spec:
  # A Job cannot be changed, so it must be gone before the next apply.
  ttlSecondsAfterFinished: 0
  template:
    spec:
      serviceAccountName: carts-secret
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: secret
          image: cart-server
          imagePullPolicy: IfNotPresent
          command:
            - /bin/bash
            - -euc
            - |
              cd /var/run/secrets/kubernetes.io/serviceaccount
              # The token and the secrets go through pipes, because any user can read arguments.
              api() {
                curl --silent --show-error --fail --cacert ca.crt --header @<(echo "Authorization: Bearer $(<token)") "$@" \
                  "https://kubernetes.default.svc/api/v1/namespaces/$(<namespace)/secrets/carts"
              }
              found=$(api)
              version=$(grep -oP '"resourceVersion": *"\K\d+' <<<"$found")
              data=
              for key in secret password; do
                if grep -qP "\"$key\": *\"" <<<"$found"; then continue; fi
                value=$(head -c 36 /dev/urandom | base64)
                data+="${data:+,}\"$key\": \"$value\""
              done
              [[ $data ]] || exit 0
              # With the version, it fails if another has been faster.
              echo "{\"metadata\": {\"resourceVersion\": \"$version\"}, \"stringData\": {$data}}" \
                | api --request PATCH --header 'Content-Type: application/merge-patch+json' --data @- >/dev/null
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 64Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: carts
spec:
  podSelector:
    matchLabels: {app: carts}
  policyTypes: [Ingress]
  ingress:
    # Nodes, and pods that run `cyclades status --app`, backups or clients of the actors.
    - ports: [{port: 7300}]
      from:
        - podSelector:
            matchLabels: {app: carts}
        - podSelector:
            matchLabels: {carts-client: "true"}
    # Shoppers and scrapers, from anywhere.
    - ports: [{port: 8080}, {port: 7301}]
---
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
  # No pod is ready until all founders run, so they must start at once. A rollout still replaces one at a time.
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
      volumes:
        # With `items`, a pod waits until the Job has stored them.
        - name: credentials
          secret:
            secretName: carts
            defaultMode: 0440
            items: [{key: secret, path: secret}, {key: password, path: password}]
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
            - {name: CYCLADES_SECRET_FILE, value: /etc/carts/secret}
            - {name: CYCLADES_HTTP_PASSWORD_FILE, value: /etc/carts/password}
            # 1 during the rollout that gives a running cluster its first secret.
            - name: CYCLADES_INSECURE
              valueFrom:
                configMapKeyRef: {name: carts, key: insecure, optional: true}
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
            # The actors' budget is a quarter of this limit, or of the whole machine without one.
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/carts}
            - {name: credentials, mountPath: /etc/carts, readOnly: true}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}

image:
  # Build it from Packaging/Dockerfile, and push it to your registry.
  repository: cyclades
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The number of nodes. Change it with `helm upgrade`, which drains nodes first, never with `kubectl scale`.
replicas: 3
# The first pods found the cluster, and later ones join it. Odd, at least 3, and fixed at installation.
founders: 3
# With existing, founders that have lost their volumes never found a second cluster. If this is empty, it is new at
# the installation, and existing from the first upgrade of a running cluster on. Required by `helm template` and Argo CD.
clusterState: ""
# A power of two or auto, fixed at installation. More than three nodes add capacity only with several shards.
shards: 1

# More options of `cyclades serve`, such as max-memory: 4GB.
settings:
  log-format: json

storage:
  size: 10Gi
  className: ""

credentials:
  # A Secret with the cluster's `secret` and the clients' `password`. By default, the chart makes one.
  # Required by `helm template` and Argo CD.
  secret: ""

# Also serves nodes and clients that have no credential, as the upgrade of a cluster without any needs.
insecure: false

networkPolicy:
  enabled: true
  # Who reaches the Redis ports and the HTTP port, as in the `from` of a NetworkPolicy. By default everyone.
  clients: []
  scrapers: []

tls:
  # A Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it.
  secret: ""

users:
  # A Secret with users.acl, and the username and password with which the chart joins, drains and backs up.
  secret: ""

backup:
  # s3://BUCKET/PREFIX turns backups on. Each gets a folder that is named after its time.
  destination: ""
  schedule: "0 3 * * *"
  # A backup that takes longer is stopped, because it would block all later ones.
  deadlineSeconds: 43200
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and AWS_REGION or AWS_ENDPOINT_URL.
  secret: ""

service:
  type: ClusterIP
  annotations: {}

# DoNotSchedule insists on an even spread over zones, and needs machines with a zone label.
zoneSpread: ScheduleAnyway
clusterDomain: cluster.local
resources:
  requests:
    cpu: 500m
    memory: 512Mi
# Of the Jobs that drain nodes and take backups. Under a quota on limits, `resources` needs limits too.
jobResources:
  requests: {cpu: 100m, memory: 256Mi}
  limits: {cpu: "1", memory: 2Gi}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}

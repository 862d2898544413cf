# The manual's page on Kubernetes explains these values.
image:
  repository: registry.example.com/troupe
  tag: ""  # default: the chart's version
  pullSecrets: []  # such as [{name: registry}]
replicas: 3
# How long a pod may take to start, and how long a node that is to stop waits for the others to catch up.
waitMinutes: 10
clusterDomain: cluster.local
# The secret with the CA and the tokens. Empty: the chart generates NAME-bootstrap, which needs `helm install`.
existingSecret: ""

# Settings of trouped, such as {shards: 128, effects-allow: [api.example.com]}.
settings: {}
# The content of the file of --issuers.
issuers: ""
# The node sizes its budgets and its threads by the limits.
resources:
  requests: {cpu: "1", memory: 1Gi}
  limits: {cpu: "2", memory: 1Gi}
storage:
  size: 20Gi
  className: ""
# `required`, `preferred` or `none`. `required` schedules no pod on a machine without a zone label.
zones: preferred
nodeSelector: {}
tolerations: []
runAsUser: 7470
# These apply to the nodes only.
affinity: {}
priorityClassName: ""
podLabels: {}
podAnnotations: {}
env: []
volumes: []
volumeMounts: []

backup:
  url: ""  # s3://BUCKET/PREFIX
  keep: 35d
  masterKeySecret: ""  # a secret with the key `key`
  env: []  # such as AWS_REGION
  envFrom: []
  serviceAccountAnnotations: {}  # for a web identity
  resources:
    requests: {cpu: 100m, memory: 256Mi}

# Runs a standby of this backup instead of the cluster, with the key and the credentials under `backup`.
standby:
  of: ""
  delay: ""

# Each entry is a deployment, and overrides workerDefaults.
workers: {}
workerDefaults:
  image: ""  # must have the program `troupe`
  command: []  # such as [python, app.py]
  module: ""  # the path of a C module, instead of a command
  replicas: 2
  processes: 1  # in each pod; or `auto`
  # Instead of the token `worker`: a secret with the key `token`, or the audience of the service account's JWT.
  tokenSecret: ""
  tokenAudience: ""
  runAsUser: 7470
  env: []
  envFrom: []
  volumes: []
  volumeMounts: []
  nodeSelector: {}
  tolerations: []
  resources:
    requests: {cpu: 500m, memory: 512Mi}
  autoscaling:
    types: []  # the aggregate types whose busy share counts
    maxReplicas: 10
    busyPercent: 70

# A ServiceMonitor and a PrometheusRule, for the Prometheus operator.
monitoring:
  enabled: false
  labels: {}

networkPolicy:
  enabled: true
  # Who may reach the ports for RPC and HTTP, besides the chart's own pods. Empty: anybody.
  callers: []

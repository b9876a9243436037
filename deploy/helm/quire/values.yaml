# 1 or 3. It takes effect at installation; later, run rs.add() after scaling up, or rs.remove() before scaling down.
members: 3
replicaSetName: rs0
clusterDomain: cluster.local

image:
  repository: quired # No image is published; push your own.
  tag: "" # By default, the chart's appVersion.
  pullSecrets: []

# The storage cache gets 40 % of the memory limit, and requests get 20 %. The limit must be in Mi or Gi.
resources:
  requests:
    cpu: "1"
  limits:
    memory: 4Gi

storage:
  size: 20Gi
  className: ""

auth:
  # A Secret with `password` (for the user root) and `key` (the content of the members' key file). By default, one is
  # generated. Tools that only render the chart, such as Argo CD, need an existing one.
  secretName: ""

tls:
  # A Secret with `tls-combined.pem` (certificate and private key) and `ca.crt`. Setting it makes TLS mandatory.
  secretName: ""

console:
  # By default, only `kubectl port-forward` reaches the console. Exposing it to the pod network requires TLS.
  expose: false

backup:
  url: ""
  keepDays: 7
  keySecretName: "" # A Secret with `key`, to encrypt the backup.

bucket:
  url: ""
  cacheGB: "" # By default, half of the volume.

# A Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, and optionally AWS_REGION and AWS_ENDPOINT_URL.
s3SecretName: ""
serviceAccountName: ""

# Members never share a node, unless this is false. They prefer different zones.
requireSeparateNodes: true
nodeSelector: {}
tolerations: []
podAnnotations: {}
extraArgs: []

# docs/operate/kubernetes.md shows how to install and operate this chart.

image:
  # Required. Build the image from the repository's Dockerfile, and push it to your registry.
  repository: ""
  # If empty, the appVersion of the chart.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []
# If empty, resources are named after the release. It cannot change later, like clusterDomain.
fullnameOverride: ""
clusterDomain: cluster.local
# Set true if pods have IPv6 addresses.
ipv6: false

# Number of pods. Change it with Helm: `kubectl scale` does not change the members.
replicas: 3
# Number of pods that are members; 0: all. Lets the last pods leave the cluster before they stop.
members: 0
# Stops all pods, and keeps their volumes and the members.
stopped: false

admin:
  # Required. A Secret with the first password of the user `admin`, under `key`.
  secret: ""
  key: password

# A Secret whose key `key` has at least 16 random characters. With it, devices with chosen passwords log in quickly after a restart
# of all pods. Keep it out of the backups of the volumes.
passwordCacheSecret: ""

# Required: either certManager.enabled, or peerSecret and serverSecret.
tls:
  # A Secret with tls.crt, tls.key and ca.crt for connections between nodes. Its CA must sign nothing else.
  peerSecret: ""
  # A Secret with tls.crt and tls.key that nodes present to clients.
  serverSecret: ""
  # A Secret with the ca.crt by which backups and Prometheus verify that certificate. If empty, the same Secret.
  serverCaSecret: ""
  # Set true if a public CA signs that certificate, as with ACME. Backups and Prometheus then need no ca.crt.
  publicCa: false
  # The name under which clients reach the Service; the certificate must contain it. If empty, NAME.NAMESPACE.svc.
  serverName: ""
  # A Secret with the ca.crt of device certificates. Clients may then present a certificate.
  clientCaSecret: ""
  certManager:
    # Creates each of the two Secrets that is not given, with a private CA for each.
    enabled: false
    # The issuer of the server certificate instead of a private CA, as in {kind: ClusterIssuer, name: company}.
    issuerRef: {}
    # More names for the server certificate.
    dnsNames: []

# Listeners without TLS, for a proxy that terminates it. They also require credentials.
plaintext:
  mqtt: false
  http: false

service:
  type: ClusterIP
  annotations: {}
  # http: 0 leaves that listener out of the Service.
  ports: { mqtts: 8883, https: 8443, mqtt: 1883, http: 8080 }
  # More fields of the Service, as in {externalTrafficPolicy: Local}.
  spec: {}

# Settings of the nodes (docs/reference/settings.md), as in {drain_will_delay_s: 30}. A change restarts the pods.
settings: {}
# Longest time in which a stopping pod hands its clients over. The pod's grace period is 20 s longer.
drainSeconds: 30

# For 10,000 devices. 100,000 need 2Gi; a million need 8Gi and 4 cores (docs/operate/size.md).
# A node stays within limits.memory. If you remove that limit, set settings.memory_bytes: a node does not see its request.
# There is no CPU limit, because throttling delays heartbeats.
resources:
  requests: { cpu: 2 }
  limits: { memory: 1Gi }

# The claim of each pod. Kubernetes permits no later change here: enlarge the claims themselves.
storage:
  size: 10Gi
  className: ""

# Set false for a test cluster with fewer machines than pods.
onePodPerHost: true
# DoNotSchedule enforces an even spread over zones, but needs a zone label on every machine.
zoneSpread: ScheduleAnyway
disruptionBudget: true
nodeSelector: {}
# Applies in addition to onePodPerHost. The pods of Jobs get only its nodeAffinity.
affinity: {}
tolerations: []
priorityClassName: ""
# Labels of all pods, and of all resources except claims. Selectors do not use them.
commonLabels: {}
# Labels of the pods of nodes.
podLabels: {}
podAnnotations: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# The account of all pods. Banyan does not use the Kubernetes API, so it needs no role, and no token is mounted.
serviceAccount:
  create: false
  # If empty, the name of the other resources with `create`, and otherwise the default account of the namespace.
  name: ""
  annotations: {}

# On OpenShift, set the three ids to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  # Otherwise each start would make all data files readable for the group.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }

probes:
  # A node answers only once it has opened its storage.
  startup: { periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 300 }
  # Does not depend on a quorum, which a restart cannot bring back.
  liveness: { periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6 }
  # Outlasts an election.
  readiness: { periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 3 }

# A ServiceMonitor and the Prometheus rules, for the Prometheus Operator.
monitoring:
  enabled: false
  # A Secret whose key `token` has the right `monitor`.
  tokenSecret: ""
  interval: 15s
  rules: true
  # Labels by which your Prometheus selects both.
  labels: {}

# A Job that runs `banyanctl apply` after each installation and upgrade (docs/operate/definitions.md).
definitions:
  # The text of the file, as from --set-file definitions.file=banyan.d.toml.
  file: ""
  # A Secret whose keys lie beside that file, for references such as password = { file = "KEY" }.
  secret: ""
  # A Secret whose key `token` has the right `admin`. If empty, the Job logs in with the password of admin.secret.
  tokenSecret: ""
  # More arguments of `banyanctl apply`, as in [--prune, --yes].
  args: []

# A CronJob that saves snapshots.
backup:
  enabled: false
  schedule: "0 3 * * *"
  # Number of snapshots to keep.
  keep: 7
  # A PersistentVolumeClaim of yours for the snapshots of this release alone. A restore also reads from it.
  claim: ""
  # A Secret whose key `token` has the right `admin`.
  tokenSecret: ""

# With `stopped`: a Job restores this file of backup.claim into a new volume for the first pod.
restore:
  file: ""
  # More arguments of `banyanctl snapshot restore`, as in [--drop-tokens, --admin-password-file=/etc/banyan/admin/password].
  args: []

# With `stopped`: a Job examines the volume of this pod, as in banyan-2. With `confirm`, it makes a new cluster of that data.
recover:
  pod: ""
  confirm: false

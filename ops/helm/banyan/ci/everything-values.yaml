# Every optional part of a running cluster.
image: { repository: registry.example.org/banyan, tag: "1" }
imagePullSecrets: [{ name: registry }]
replicas: 5
admin: { secret: banyan-admin }
passwordCacheSecret: banyan-password-cache
tls:
  serverName: mqtt.example.org
  clientCaSecret: devices
  certManager: { enabled: true, dnsNames: [banyan.example.org] }
plaintext: { mqtt: true, http: true }
service:
  type: LoadBalancer
  annotations: { example.org/internal: "true" }
  spec: { externalTrafficPolicy: Local }
settings: { connections_max: 1000000, proxy_protocol: [mqtts], console: false, checkpoint_bytes: 128 MiB }
storage: { className: fast }
nodeSelector: { disk: ssd }
tolerations: [{ key: dedicated, operator: Exists }]
priorityClassName: high
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{ matchExpressions: [{ key: pool, operator: In, values: [databases] }] }]
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - { topologyKey: example.org/rack, labelSelector: { matchLabels: { app: batch } } }
serviceAccount: { create: true, annotations: { example.org/role: database } }
commonLabels: { site: north, release: plant }
podLabels: { team: plant }
podAnnotations: { example.org/owner: plant }
extraEnv: [{ name: TOKIO_WORKER_THREADS, value: "2" }]
extraVolumes: [{ name: sites, configMap: { name: sites-ca } }]
extraVolumeMounts: [{ name: sites, mountPath: /etc/sites }]
monitoring: { enabled: true, tokenSecret: banyan-monitor, labels: { release: prometheus } }
backup: { enabled: true, claim: backups, tokenSecret: banyan-backup }
definitions:
  file: |
    [roles.reader]
    rules = ["allow read plant/#"]

    [users.ann]
    roles = ["reader"]
    password = { file = "ann" }
  secret: banyan-passwords
  args: [--yes]

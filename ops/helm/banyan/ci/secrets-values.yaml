# The least that the chart needs, with the Secrets of docs/operate/kubernetes.md.
image: { repository: registry.example.org/banyan }
admin: { secret: banyan-admin }
tls: { peerSecret: banyan-peer, serverSecret: banyan-server }

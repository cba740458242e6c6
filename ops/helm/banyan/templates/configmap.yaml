apiVersion: v1
kind: ConfigMap
{{ include "banyan.metadata" (list . "") }}
data:
  banyan.toml: |
    {{- include "banyan.settings" . | trim | nindent 4 }}
  nodes: |
    {{- range .Values.members | default .Values.replicas | int | until }}
    {{ include "banyan.name" $ }}-{{ . }}{{ include "banyan.peerSuffix" $ }}
    {{- end }}

{{- $listeners := include "banyan.listeners" . | fromYaml -}}
{{- $internal := include "banyan.internalListener" . -}}
apiVersion: v1
kind: Service
{{ include "banyan.metadata" (list . "") }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "banyan.nodeLabels" . | nindent 4 }}
  ports:
    {{- range $name, $_ := $listeners }}
    {{- with get $.Values.service.ports $name }}
    - { name: {{ $name }}, port: {{ . }}, targetPort: {{ $name }} }
    {{- end }}
    {{- end }}
  {{- with .Values.service.spec }}{{ toYaml . | nindent 2 }}{{ end }}
---
apiVersion: v1
kind: Service
{{ include "banyan.metadata" (list . "-peers") }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  # Nodes must find each other before they can be ready.
  publishNotReadyAddresses: true
  selector: {{- include "banyan.nodeLabels" . | nindent 4 }}
  ports:
    - { name: peer, port: 7400 }
    - { name: {{ $internal }}, port: {{ get $listeners $internal }} }

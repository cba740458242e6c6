apiVersion: apps/v1
kind: StatefulSet
{{ include "banyan.metadata" (list . "") }}
  annotations:
    checksum/pod: {{ include "banyan.nodePod" . | sha256sum | quote }}
spec:
  serviceName: {{ include "banyan.name" . }}-peers
  replicas: {{ ternary 0 .Values.replicas .Values.stopped }}
  # No pod is ready before a quorum runs, so none must wait for another.
  podManagementPolicy: Parallel
  minReadySeconds: {{ include "banyan.staleDnsSeconds" . }}
  selector:
    matchLabels: {{- include "banyan.nodeLabels" . | nindent 6 }}
  template: {{- include "banyan.nodePod" . | nindent 4 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: { name: data }
      spec: {{- include "banyan.claimSpec" . | nindent 8 }}
{{- if .Values.disruptionBudget }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "banyan.metadata" (list . "") }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "banyan.nodeLabels" . | nindent 6 }}
{{- end }}

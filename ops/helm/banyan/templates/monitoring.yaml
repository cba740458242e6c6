{{- if .Values.monitoring.enabled }}
{{- $listener := include "banyan.internalListener" . }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{ include "banyan.monitoringMetadata" . }}
spec:
  selector:
    matchLabels:
      {{- include "banyan.labels" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: {{ $listener }}
      scheme: {{ $listener }}
      interval: {{ .Values.monitoring.interval }}
      authorization:
        credentials:
          name: {{ required "set monitoring.tokenSecret to a Secret whose key `token` has the right `monitor`" .Values.monitoring.tokenSecret | quote }}
          key: token
      {{- if eq $listener "https" }}
      tlsConfig:
        serverName: {{ include "banyan.serverName" . }}
        {{- if not .Values.tls.publicCa }}
        ca:
          secret: { name: {{ include "banyan.serverCaSecret" . | quote }}, key: ca.crt }
        {{- end }}
      {{- end }}
      # Some metrics have a label `service` of their own.
      honorLabels: true
      relabelings:
        - { targetLabel: job, replacement: {{ include "banyan.name" . }} }
        # The address changes with each restart.
        - { targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
        # The rules compare series that differ only in `instance`.
        - { action: labeldrop, regex: pod }
{{- if .Values.monitoring.rules }}
{{- $selector := printf `job="%s", namespace="%s"` (include "banyan.name" .) .Release.Namespace }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "banyan.monitoringMetadata" . }}
spec: {{- .Files.Get "files/rules.yml" | replace `job="banyan"` $selector | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- end }}

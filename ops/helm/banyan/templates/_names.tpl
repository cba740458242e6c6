{{/* At most 43 characters, which leaves room for the suffixes of Jobs. */}}
{{- define "banyan.name" -}}
{{- $name := ternary .Release.Name (printf "%s-banyan" .Release.Name) (contains "banyan" .Release.Name) -}}
{{- default $name .Values.fullnameOverride | trunc 43 | trimSuffix "-" -}}
{{- end }}

{{- define "banyan.labels" -}}
app.kubernetes.io/name: banyan
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end }}

{{/* Selects the nodes and their claims, and not the pods of Jobs. */}}
{{- define "banyan.nodeLabels" -}}
{{ include "banyan.labels" . }}
app.kubernetes.io/component: node
{{- end }}

{{/* Takes (list . SUFFIX). More labels may follow it. */}}
{{- define "banyan.metadata" -}}
{{- $root := first . -}}
metadata:
  name: {{ include "banyan.name" $root }}{{ last . }}
  namespace: {{ quote $root.Release.Namespace }}
  labels:
    {{- include "banyan.labels" $root | nindent 4 }}
    app.kubernetes.io/version: {{ quote $root.Chart.AppVersion }}
    app.kubernetes.io/managed-by: {{ $root.Release.Service }}
    {{- with $root.Values.commonLabels }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}

{{/* monitoring.labels override commonLabels. */}}
{{- define "banyan.monitoringMetadata" -}}
{{- $own := dict "metadata" (dict "labels" (.Values.monitoring.labels | default dict)) -}}
{{- mergeOverwrite (include "banyan.metadata" (list . "") | fromYaml) $own | toYaml -}}
{{- end }}

{{/* Empty for the default account. The values lack serviceAccount after `helm upgrade --reuse-values`. */}}
{{- define "banyan.serviceAccount" -}}
{{- with .Values.serviceAccount -}}
{{- if .name }}{{ .name }}{{ else if .create }}{{ include "banyan.name" $ }}{{ end -}}
{{- end -}}
{{- end }}

{{/* Follows the name of a pod in its peer address. */}}
{{- define "banyan.peerSuffix" -}}
.{{ include "banyan.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:7400
{{- end }}

{{- define "banyan.serverName" -}}
{{- .Values.tls.serverName | default (printf "%s.%s.svc" (include "banyan.name" .) .Release.Namespace) -}}
{{- end }}

{{- define "banyan.origin" -}}
https://{{ include "banyan.serverName" . }}{{ if ne (int .Values.service.ports.https) 443 }}:{{ .Values.service.ports.https }}{{ end }}
{{- end }}

{{- define "banyan.peerSecret" -}}
{{- .Values.tls.peerSecret | default (printf "%s-peer" (include "banyan.name" .)) -}}
{{- end }}

{{- define "banyan.serverSecret" -}}
{{- .Values.tls.serverSecret | default (printf "%s-server" (include "banyan.name" .)) -}}
{{- end }}

{{- define "banyan.serverCaSecret" -}}
{{- .Values.tls.serverCaSecret | default (include "banyan.serverSecret" .) -}}
{{- end }}

{{/* The client listeners with their ports in the container, as YAML. */}}
{{- define "banyan.listeners" -}}
mqtts: 8883
https: 8443
{{ if .Values.plaintext.mqtt }}mqtt: 1883{{ end }}
{{ if .Values.plaintext.http }}http: 8080{{ end }}
{{- end }}

{{/* The listener for probes, Prometheus and backups, which send neither a client certificate nor a PROXY header. */}}
{{- define "banyan.internalListener" -}}
{{- $proxied := .Values.settings.proxy_protocol | default list -}}
{{- if not (or (has "https" $proxied) (eq (toString .Values.settings.tls_client_certificates) "required")) -}}
https
{{- else if and .Values.plaintext.http (not (has "http" $proxied)) -}}
http
{{- else -}}
{{- fail "probes send neither a client certificate nor a PROXY header: set plaintext.http, and leave `http` out of settings.proxy_protocol" -}}
{{- end -}}
{{- end }}

{{/* Beneath the mount point, which belongs to root. */}}
{{- define "banyan.dataDir" }}/var/lib/banyan/data{{ end }}

{{- if .Values.tls.certManager.enabled }}
{{- $name := include "banyan.name" . }}
{{- $serverIssuer := .Values.tls.certManager.issuerRef }}
apiVersion: cert-manager.io/v1
kind: Issuer
{{ include "banyan.metadata" (list . "-self-signed") }}
spec:
  selfSigned: {}

{{- /* Two CAs, because every certificate of the peers' CA has full access. */}}
{{- range $role, $given := dict "peer" .Values.tls.peerSecret "server" (or .Values.tls.serverSecret $serverIssuer) }}
{{- if not $given }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "banyan.metadata" (list $ (printf "-%s-ca" $role)) }}
spec:
  isCA: true
  commonName: {{ $name }}-{{ $role }}-ca
  secretName: {{ $name }}-{{ $role }}-ca
  duration: 87600h0m0s
  # With a new key, nodes would refuse each other until all of them have reloaded.
  privateKey: { algorithm: ECDSA, rotationPolicy: Never }
  issuerRef: { name: {{ $name }}-self-signed }
---
apiVersion: cert-manager.io/v1
kind: Issuer
{{ include "banyan.metadata" (list $ (printf "-%s-ca" $role)) }}
spec:
  ca: { secretName: {{ $name }}-{{ $role }}-ca }
{{- end }}
{{- end }}

{{- if not .Values.tls.peerSecret }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "banyan.metadata" (list . "-peer") }}
spec:
  secretName: {{ include "banyan.peerSecret" . }}
  commonName: {{ $name }}-peers
  dnsNames: [{{ $name }}-peers]
  usages: [digital signature, server auth, client auth]
  privateKey: { algorithm: ECDSA, rotationPolicy: Always }
  issuerRef: { name: {{ $name }}-peer-ca }
{{- end }}

{{- if not .Values.tls.serverSecret }}
{{- $names := prepend .Values.tls.certManager.dnsNames (include "banyan.serverName" .) }}
{{- /* A public CA would refuse these. `localhost` is for port forwarding. */}}
{{- if not $serverIssuer }}
{{- $service := printf "%s.%s.svc" $name .Release.Namespace }}
{{- $names = concat $names (list $name $service (printf "%s.%s" $service .Values.clusterDomain) "localhost") }}
{{- end }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "banyan.metadata" (list . "-server") }}
spec:
  secretName: {{ include "banyan.serverSecret" . }}
  dnsNames: {{ uniq $names | toJson }}
  usages: [digital signature, server auth]
  privateKey: { algorithm: ECDSA, rotationPolicy: Always }
  issuerRef: {{ $serverIssuer | default (dict "name" (printf "%s-server-ca" $name)) | toJson }}
{{- end }}
{{- end }}

{{/* The file banyan.toml. It must not depend on the number of pods, or scaling would restart them. */}}
{{- define "banyan.settings" -}}
{{- $fixed := dict
  "data_dir" (include "banyan.dataDir" .)
  "nodes_file" "/etc/banyan/config/nodes"
  "peer_certificate" "/etc/banyan/peer/tls.crt"
  "peer_key" "/etc/banyan/peer/tls.key"
  "peer_ca" "/etc/banyan/peer/ca.crt"
  "tls_certificate" "/etc/banyan/server/tls.crt"
  "tls_key" "/etc/banyan/server/tls.key"
  "admin_password_file" "/etc/banyan/admin/password"
  "drain_on_stop_s" .Values.drainSeconds
  "mqtt" list
  "http" list
-}}
{{- $host := ternary "[::]" "0.0.0.0" .Values.ipv6 -}}
{{- $_ := set $fixed "peer" (printf "%s:7400" $host) -}}
{{- range $name, $port := include "banyan.listeners" . | fromYaml -}}
  {{- $_ := set $fixed $name (list (printf "%s:%v" $host $port)) -}}
{{- end -}}
{{- /* Clients cannot reach single pods, so a drain refers them to the Service. */ -}}
{{- $settings := dict
  "allow_anonymous" false
  "mqtts_advertise" (printf "%s:%v" (include "banyan.serverName" .) .Values.service.ports.mqtts)
  "http_advertise" (include "banyan.origin" .)
-}}
{{- if .Values.plaintext.mqtt -}}
  {{- $_ := set $settings "mqtt_advertise" (printf "%s:%v" (include "banyan.serverName" .) .Values.service.ports.mqtt) -}}
{{- end -}}
{{- if .Values.tls.clientCaSecret -}}
  {{- $_ := set $fixed "tls_client_ca" "/etc/banyan/clients/ca.crt" -}}
  {{- $_ := set $settings "tls_client_certificates" "optional" -}}
{{- end -}}
{{- if .Values.passwordCacheSecret -}}
  {{- $_ := set $fixed "password_cache_key_file" "/etc/banyan/password-cache/key" -}}
{{- end -}}
{{- range $key, $value := .Values.settings -}}
  {{- if or (hasKey $fixed $key) (has $key (list "peer_advertise" "nodes" "node_id" "bootstrap" "members" "join")) -}}
    {{- fail (printf "the chart determines settings.%s: remove it, and see values.yaml for the value that controls it" $key) -}}
  {{- end -}}
  {{- $_ := set $settings $key $value -}}
{{- end -}}
{{- /* JSON, because toToml would write whole numbers as fractions. */ -}}
{{- range $key, $value := merge $settings $fixed }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}

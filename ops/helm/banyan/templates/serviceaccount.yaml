{{- if (.Values.serviceAccount).create }}
{{- $metadata := (include "banyan.metadata" (list . "") | fromYaml).metadata }}
{{- $_ := set $metadata "name" (include "banyan.serviceAccount" .) }}
{{- with .Values.serviceAccount.annotations }}{{ $_ := set $metadata "annotations" . }}{{ end }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- toYaml $metadata | nindent 2 }}
automountServiceAccountToken: false
{{- end }}

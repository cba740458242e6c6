{{- /* Refuses values that contradict each other, or would cost the running cluster its quorum. Creates nothing. */ -}}
{{- $name := include "banyan.name" . -}}
{{- $replicas := int .Values.replicas -}}
{{- $listed := .Values.members | default $replicas | int -}}

{{- if not (or .Values.tls.certManager.enabled (and .Values.tls.peerSecret .Values.tls.serverSecret)) -}}
  {{- fail "the nodes need certificates: set tls.certManager.enabled, or tls.peerSecret and tls.serverSecret" -}}
{{- end -}}
{{- with .Values.tls -}}
  {{- if and .publicCa (or .serverCaSecret (not .serverName) (not (or .serverSecret .certManager.issuerRef))) -}}
    {{- fail "tls.publicCa needs serverName, either serverSecret or certManager.issuerRef, and no serverCaSecret" -}}
  {{- end -}}
{{- end -}}
{{- range $label, $_ := .Values.commonLabels -}}
  {{- if regexMatch `^app\.kubernetes\.io/(name|instance|component|version|managed-by)$` $label -}}
    {{- fail (printf "the chart determines the label %s: remove it from commonLabels" $label) -}}
  {{- end -}}
{{- end -}}
{{- if gt (int .Values.members) $replicas -}}
  {{- fail "members must not exceed replicas; 0 makes all pods members" -}}
{{- end -}}
{{- if ge (splitList "-" .Values.recover.pod | last | atoi) $listed -}}
  {{- fail "recover.pod would not be a member: raise replicas in your values until they include it" -}}
{{- end -}}
{{- if and .Values.restore.file .Values.recover.pod -}}
  {{- fail "set either restore.file or recover.pod" -}}
{{- end -}}
{{- if and (or .Values.restore.file .Values.recover.pod) (not .Values.stopped) -}}
  {{- fail "restore.file and recover.pod need stopped=true; once their Job is complete, remove them to start the pods" -}}
{{- end -}}

{{- /* `lookup` finds nothing in `helm template`. */ -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $members := lookup "v1" "ConfigMap" .Release.Namespace $name | dig "data" "nodes" "" | trim | splitList "\n" | len -}}
{{- /* A pod that is no longer listed is a member as long as it is ready. */ -}}
{{- $members = max $members ($set | dig "status" "readyReplicas" 0) -}}
{{- $restarts := and ($set | dig "spec" "replicas" 0) (ne (include "banyan.nodePod" . | sha256sum) ($set | dig "metadata" "annotations" "checksum/pod" "")) -}}
{{- if and (le (mul 2 $replicas) $members) (not (or .Values.restore.file .Values.recover.confirm)) -}}
  {{- fail (printf "%d of %d members are no quorum: first set members=%d, wait until the others have left, and then lower replicas" $replicas $members $replicas) -}}
{{- end -}}
{{- if and $restarts (lt $listed (max $members $replicas)) (not .Values.stopped) -}}
  {{- fail "this upgrade would restart pods while others leave: change only replicas or members, and the rest once those pods are gone" -}}
{{- end -}}
{{- if and (or .Values.restore.file .Values.recover.pod) (dig "status" "replicas" 0 $set) -}}
  {{- fail "pods are still running: first set only stopped=true, and wait until they are gone" -}}
{{- end -}}

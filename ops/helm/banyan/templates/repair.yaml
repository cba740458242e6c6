{{- /* A restore or a recovery makes one volume a new cluster of one node. The other pods then join it. */ -}}
{{- $name := include "banyan.name" . -}}
{{- $file := .Values.restore.file -}}
{{- $pod := .Values.recover.pod | default (printf "%s-0" $name) -}}
{{- $address := printf "%s%s" $pod (include "banyan.peerSuffix" .) -}}
{{- if not (regexMatch (printf "^%s-[0-9]+$" $name) $pod) -}}
  {{- fail (printf "recover.pod is %q: write the name of a pod, as in %s-2" $pod $name) -}}
{{- end -}}

{{- if $file }}
{{- /* Not a hook: Helm deletes an existing resource before it creates a hook of the same name. */}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $pod }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "banyan.nodeLabels" . | nindent 4 }}
  # The StatefulSet uses this claim once the chart no longer contains it.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec: {{- include "banyan.claimSpec" . | nindent 2 }}
{{- end }}

{{- if or $file .Values.recover.pod }}
---
apiVersion: batch/v1
kind: Job
{{- /* A Job cannot change, so other arguments need another name. */}}
{{- $inputs := pick .Values "restore" "recover" "backup" "image" "resources" "commonLabels" }}
{{- $hash := list $inputs (include "banyan.jobPod" .) | toJson | adler32sum }}
{{ include "banyan.metadata" (list . (printf "-repair-%s" $hash)) }}
    app.kubernetes.io/component: repair
spec:
  backoffLimit: 0
  template:
    metadata:
      labels:
        {{- include "banyan.labels" . | nindent 8 }}
        app.kubernetes.io/component: repair
        {{- with .Values.commonLabels }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "banyan.jobPod" . | nindent 6 }}
      containers:
        - name: repair
          {{- include "banyan.commonContainer" . | nindent 10 }}
          {{- if $file }}
          command: [banyanctl, snapshot, restore, {{ printf "/backups/%s" $file | quote }}, --node-id=1, "--member=1@{{ $address }}"]
          {{- else }}
          command: [banyanctl, recover, "--peer-address={{ $address }}", {{ ternary "--yes" "--dry-run" .Values.recover.confirm }}]
          {{- end }}
          args:
            - --data-dir={{ include "banyan.dataDir" . }}
            {{- with and $file .Values.restore.args }}{{ toYaml . | nindent 12 }}{{ end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: {{ include "banyan.dataDir" . | dir }} }
            {{- if $file }}
            - { name: backups, mountPath: /backups, readOnly: true }
            - { name: admin, mountPath: /etc/banyan/admin, readOnly: true }
            {{- end }}
      volumes:
        - name: data
          persistentVolumeClaim: { claimName: data-{{ $pod }} }
        {{- if $file }}
        - name: backups
          persistentVolumeClaim:
            claimName: {{ required "set backup.claim to the PersistentVolumeClaim that contains restore.file" .Values.backup.claim | quote }}
        - name: admin
          secret:
            secretName: {{ quote .Values.admin.secret }}
            defaultMode: 288 # 0440
            items: [{ key: {{ quote .Values.admin.key }}, path: password }]
        {{- end }}
{{- end }}

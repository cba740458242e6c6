{{- if .Values.backup.enabled }}
apiVersion: batch/v1
kind: CronJob
{{ include "banyan.metadata" (list . "-backup") }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  suspend: {{ .Values.stopped }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      # A pod that stays pending would block all later backups.
      activeDeadlineSeconds: 21600
      template:
        metadata:
          labels: {{- include "banyan.labels" . | nindent 12 }}
            {{- with .Values.commonLabels }}{{ toYaml . | nindent 12 }}{{ end }}
        spec:
          {{- include "banyan.jobPod" . | nindent 10 }}
          containers:
            - name: backup
              {{- include "banyan.commonContainer" . | nindent 14 }}
              command: [banyanctl, snapshot, save, /backups]
              args:
                - --keep={{ int .Values.backup.keep }}
                - --token-file=/etc/banyan/token/token
                {{- if eq (include "banyan.internalListener" .) "https" }}
                - --endpoint={{ include "banyan.origin" . }}
                {{- if not .Values.tls.publicCa }}
                - --ca=/etc/banyan/ca/ca.crt
                {{- end }}
                {{- else }}
                - --endpoint=http://{{ include "banyan.name" . }}-peers:8080
                {{- end }}
              resources:
                requests: { cpu: 100m }
                limits: { memory: 256Mi }
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: token, mountPath: /etc/banyan/token, readOnly: true }
                {{- if not .Values.tls.publicCa }}
                - { name: ca, mountPath: /etc/banyan/ca, readOnly: true }
                {{- end }}
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: {{ required "set backup.claim to a PersistentVolumeClaim for the snapshots" .Values.backup.claim | quote }}
            - name: token
              secret:
                secretName: {{ required "set backup.tokenSecret to a Secret whose key `token` has the right `admin`" .Values.backup.tokenSecret | quote }}
                defaultMode: 288 # 0440
            {{- if not .Values.tls.publicCa }}
            - name: ca
              secret:
                secretName: {{ include "banyan.serverCaSecret" . | quote }}
                items: [{ key: ca.crt, path: ca.crt }]
                # Without the key, the Job fails at once and names the file.
                optional: true
            {{- end }}
{{- end }}

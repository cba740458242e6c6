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
                {{- include "banyan.endpointArgs" . | trim | nindent 16 }}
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
            {{- include "banyan.caVolume" . | trim | nindent 12 }}
{{- end }}

{{- /* The values lack `definitions` after `helm upgrade --reuse-values`. */ -}}
{{- $definitions := .Values.definitions | default dict -}}
{{- if and $definitions.file (not .Values.stopped) }}
apiVersion: v1
kind: ConfigMap
{{ include "banyan.metadata" (list . "-definitions") }}
data:
  definitions.toml: {{ toJson $definitions.file }}
---
apiVersion: batch/v1
kind: Job
{{ include "banyan.metadata" (list . "-definitions") }}
    app.kubernetes.io/component: definitions
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  # Outlasts the start of the nodes. Each attempt continues the last one.
  backoffLimit: 6
  podFailurePolicy:
    rules:
      # A mistake in the file, or a change that needs --yes.
      - { action: FailJob, onExitCodes: { operator: In, values: [2] } }
  template:
    metadata:
      labels:
        {{- include "banyan.labels" . | nindent 8 }}
        app.kubernetes.io/component: definitions
        {{- with .Values.commonLabels }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "banyan.jobPod" . | nindent 6 }}
      containers:
        - name: apply
          {{- include "banyan.commonContainer" . | nindent 10 }}
          command: [banyanctl, apply, /etc/banyan/definitions/definitions.toml]
          args:
            {{- if $definitions.tokenSecret }}
            - --token-file=/etc/banyan/login/secret
            {{- else }}
            - --login=admin
            - --login-file=/etc/banyan/login/secret
            {{- end }}
            {{- include "banyan.endpointArgs" . | trim | nindent 12 }}
            {{- with $definitions.args }}{{ toYaml . | nindent 12 }}{{ end }}
          resources:
            requests: { cpu: 100m }
            limits: { memory: 256Mi }
          volumeMounts:
            - { name: definitions, mountPath: /etc/banyan/definitions, readOnly: true }
            - { name: login, mountPath: /etc/banyan/login, readOnly: true }
            {{- if not .Values.tls.publicCa }}
            - { name: ca, mountPath: /etc/banyan/ca, readOnly: true }
            {{- end }}
      volumes:
        - name: definitions
          projected:
            defaultMode: 288 # 0440
            sources:
              - configMap: { name: {{ include "banyan.name" . }}-definitions }
              {{- with $definitions.secret }}
              - secret: { name: {{ quote . }} }
              {{- end }}
        - name: login
          secret:
            secretName: {{ $definitions.tokenSecret | default .Values.admin.secret | quote }}
            defaultMode: 288 # 0440
            items: [{ key: {{ ternary .Values.admin.key "token" (empty $definitions.tokenSecret) | quote }}, path: secret }]
        {{- include "banyan.caVolume" . | trim | nindent 8 }}
{{- end }}

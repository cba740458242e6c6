{{/* Fields of every pod: of nodes and of Jobs. */}}
{{- define "banyan.commonPod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with include "banyan.serviceAccount" . }}
serviceAccountName: {{ quote . }}
{{- end }}
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "banyan.jobPod" -}}
{{ include "banyan.commonPod" . }}
{{- with (.Values.affinity).nodeAffinity }}
affinity: { nodeAffinity: {{ toJson . }} }
{{- end }}
restartPolicy: Never
{{- end }}

{{/* The value `affinity`, with the term of onePodPerHost appended. */}}
{{- define "banyan.affinity" -}}
{{- $affinity := .Values.affinity | default dict | deepCopy -}}
{{- if .Values.onePodPerHost -}}
  {{- $selector := dict "matchLabels" (include "banyan.nodeLabels" . | fromYaml) -}}
  {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector -}}
  {{- $anti := $affinity.podAntiAffinity | default dict -}}
  {{- $key := "requiredDuringSchedulingIgnoredDuringExecution" -}}
  {{- $_ := set $affinity "podAntiAffinity" (set $anti $key (append (get $anti $key | default list) $term)) -}}
{{- end -}}
{{- with $affinity }}{{ toYaml . }}{{ end -}}
{{- end }}

{{/* DNS may return the former address of a restarted pod for this long. The next pod must not stop earlier. */}}
{{- define "banyan.staleDnsSeconds" }}30{{ end }}

{{- define "banyan.commonContainer" -}}
{{- $repository := required "set image.repository to an image that you have built from Banyan's Dockerfile" .Values.image.repository -}}
image: "{{ $repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
{{- end }}

{{- define "banyan.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: { storage: {{ quote .Values.storage.size }} }
{{- end }}

{{/* The pod of a node. */}}
{{- define "banyan.nodePod" -}}
{{- $secrets := dict "peer" (include "banyan.peerSecret" .) "server" (include "banyan.serverSecret" .) -}}
{{- $_ := set $secrets "admin" (required "set admin.secret to a Secret with the password of the first administrator" .Values.admin.secret) -}}
{{- with .Values.tls.clientCaSecret }}{{ $_ := set $secrets "clients" . }}{{ end -}}
{{- with .Values.passwordCacheSecret }}{{ $_ := set $secrets "password-cache" . }}{{ end -}}
{{- $listener := include "banyan.internalListener" . -}}
{{- $probes := deepCopy .Values.probes -}}
{{- /* These versions ignore minReadySeconds in a rolling update of Parallel pods, so readiness itself must wait. */ -}}
{{- if and (semverCompare "< 1.34.0-0" .Capabilities.KubeVersion.Version) $probes.readiness -}}
  {{- if not (hasKey $probes.readiness "initialDelaySeconds") -}}
    {{- $_ := set $probes.readiness "initialDelaySeconds" (include "banyan.staleDnsSeconds" . | int) -}}
  {{- end -}}
{{- end -}}
{{- $labels := include "banyan.nodeLabels" . | fromYaml -}}
metadata:
  labels: {{- merge $labels .Values.podLabels (.Values.commonLabels | default dict) | toYaml | nindent 4 }}
  annotations: {{- merge (dict "checksum/settings" (include "banyan.settings" . | sha256sum)) .Values.podAnnotations | toYaml | nindent 4 }}
spec:
  {{- include "banyan.commonPod" . | nindent 2 }}
  # The preStop hook, the drain, and the last checkpoint.
  terminationGracePeriodSeconds: {{ add 5 .Values.drainSeconds 15 }}
  topologySpreadConstraints:
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      whenUnsatisfiable: {{ .Values.zoneSpread }}
      labelSelector:
        matchLabels: {{- include "banyan.nodeLabels" . | nindent 10 }}
  {{- with include "banyan.affinity" . }}
  affinity: {{- nindent 4 . }}
  {{- end }}
  containers:
    - name: banyan
      {{- include "banyan.commonContainer" . | nindent 6 }}
      command: [banyan, --config, /etc/banyan/config/banyan.toml]
      env:
        - name: POD_NAME
          valueFrom:
            fieldRef: { fieldPath: metadata.name }
        - name: BANYAN_PEER_ADVERTISE
          value: $(POD_NAME){{ include "banyan.peerSuffix" . }}
        {{- with .Values.extraEnv }}{{ toYaml . | nindent 8 }}{{ end }}
      ports:
        - { name: peer, containerPort: 7400 }
        {{- range $name, $port := include "banyan.listeners" . | fromYaml }}
        - { name: {{ $name }}, containerPort: {{ $port }} }
        {{- end }}
      {{- range $kind, $path := dict "startup" "live" "liveness" "live" "readiness" "ready" }}
      {{ $kind }}Probe:
        httpGet: { path: /health/{{ $path }}, port: {{ $listener }}, scheme: {{ upper $listener }} }
        {{- get $probes $kind | toYaml | nindent 8 }}
      {{- end }}
      lifecycle:
        # Until load balancers have removed the pod, they would send its clients back to it.
        preStop:
          sleep: { seconds: 5 }
      resources: {{- toYaml .Values.resources | nindent 8 }}
      # Without subPath, so that the list of nodes and the certificates are updated while the pod runs.
      volumeMounts:
        - { name: data, mountPath: {{ include "banyan.dataDir" . | dir }} }
        - { name: config, mountPath: /etc/banyan/config, readOnly: true }
        {{- range $name, $_ := $secrets }}
        - { name: {{ $name }}, mountPath: /etc/banyan/{{ $name }}, readOnly: true }
        {{- end }}
        {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 8 }}{{ end }}
  volumes:
    - name: config
      configMap: { name: {{ include "banyan.name" . }} }
    {{- range $name, $secret := $secrets }}
    - name: {{ $name }}
      secret:
        secretName: {{ quote $secret }}
        defaultMode: 288 # 0440
        {{- if eq $name "admin" }}
        items: [{ key: {{ quote $.Values.admin.key }}, path: password }]
        {{- else if eq $name "clients" }}
        items: [{ key: ca.crt, path: ca.crt }]
        {{- else if eq $name "password-cache" }}
        optional: true # A node works without the key.
        {{- end }}
    {{- end }}
    {{- with .Values.extraVolumes }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}

{{/* The arguments with which banyanctl in a Job reaches the nodes. */}}
{{- define "banyan.endpointArgs" -}}
{{- if eq (include "banyan.internalListener" .) "https" }}
- --endpoint={{ include "banyan.origin" . }}
{{- if not .Values.tls.publicCa }}
- --ca=/etc/banyan/ca/ca.crt
{{- end }}
{{- else }}
- --endpoint=http://{{ include "banyan.name" . }}-peers:8080
{{- end }}
{{- end }}

{{/* The volume of that CA certificate. */}}
{{- define "banyan.caVolume" -}}
{{- if not .Values.tls.publicCa }}
- name: ca
  secret:
    secretName: {{ include "banyan.serverCaSecret" . | quote }}
    items: [{ key: ca.crt, path: ca.crt }]
    # Without the key, the Job fails at once and names the file.
    optional: true
{{- end }}
{{- end }}

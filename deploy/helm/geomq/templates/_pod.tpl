{{/* The pod settings that all pods share. */}}
{{- define "geomq.pod" -}}
securityContext:
  runAsNonRoot: true
  {{- $user := .Values.userID | default 65532 }}
  {{- if ne (toString $user) "platform" }}
  runAsUser: {{ int64 $user }}
  runAsGroup: {{ int64 $user }}
  fsGroup: {{ int64 $user }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with $.Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . | quote }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{/* The container settings that they share. */}}
{{- define "geomq.container" -}}
image: {{ printf "%s:%s" $.Values.image.repository (default $.Chart.AppVersion $.Values.image.tag) | quote }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The environment variables that give commands the certificate in /etc/geomq. */}}
{{- define "geomq.certificateEnv" }}
{{- if include "geomq.tls" $ }}
- {name: GEOMQ_CERT, value: /etc/geomq/tls.crt}
- {name: GEOMQ_KEY, value: /etc/geomq/tls.key}
- {name: GEOMQ_CA, value: /etc/geomq/ca.crt}
{{- end }}
{{- end }}

{{/* The service account of a pod that does not use the Kubernetes API. Its argument is the name, if any. */}}
{{- define "geomq.account" -}}
automountServiceAccountToken: false
{{- with . }}
serviceAccountName: {{ . | quote }}
{{- end }}
{{- end }}

{{/* The labels of a job's pod, which no Service or disruption budget may select. Arguments: root and name. */}}
{{- define "geomq.jobLabels" }}
{{- $own := dict "app.kubernetes.io/name" (print "geomq-" .name) "app.kubernetes.io/instance" .root.Release.Name }}
{{- merge $own (.root.Values.podLabels | default dict) | toJson }}
{{- end }}

{{/* The scheduling settings of brokers and gateways. Arguments: root, and the labels of the pods to spread. */}}
{{- define "geomq.scheduling" }}
{{- with .root.Values.priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
{{- with .root.Values.topologySpreadConstraints }}
topologySpreadConstraints:
  {{- range . }}
  - {{ set (deepCopy .) "labelSelector" (.labelSelector | default (dict "matchLabels" (fromYaml $.labels))) | toJson }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The environment variables that a node's configuration may refer to. */}}
{{- define "geomq.configEnv" -}}
- name: NODE
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: POD_IP
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
{{- range .Values.extraEnv }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* Whether a pod needs RocketMQ's secret keys. Arguments: root and region. */}}
{{- define "geomq.hasAccessKeys" }}
{{- with .root.Values }}{{ if and .rocketmq.enabled .rocketmq.accessKeys (not (has $.region .witnesses)) }}true{{ end }}{{ end }}
{{- end }}

{{/* The mounts of geomq.configVolumes. Arguments: root and region. */}}
{{- define "geomq.configMounts" -}}
- {name: configuration, mountPath: /etc/geomq, readOnly: true}
{{- if include "geomq.hasAccessKeys" . }}
- {name: rocketmq, mountPath: /etc/geomq-rocketmq, readOnly: true}
{{- end }}
{{- range .root.Values.extraVolumeMounts }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* The Secret and the key that have the CA. Arguments: root, and own (the Secret with inline values). */}}
{{- define "geomq.ca" }}
{{- with .root.Values.certificate }}
{{- if .caSecret }}
{{- dict "name" .caSecret "key" (.caKey | default "ca.crt") | toJson }}
{{- else }}
{{- dict "name" (.secret | default $.own) "key" "ca.crt" | toJson }}
{{- end }}
{{- end }}
{{- end }}

{{/* The sources of a projected volume with a certificate's files. Arguments as for geomq.ca, and optionally secret, which
replaces the nodes' certificate. */}}
{{- define "geomq.certificateSources" }}
{{- $ca := include "geomq.ca" . | fromJson -}}
- secret:
    name: {{ .secret | default .root.Values.certificate.secret | default .own | quote }}
    items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
- secret:
    name: {{ $ca.name | quote }}
    items: [{key: {{ $ca.key | quote }}, path: ca.crt}]
{{- end }}

{{/*
The volumes with a region's configurations and the files that they refer to. Arguments: root, region, and optionally the
suffix of the chart's own ConfigMap and Secrets.
*/}}
{{- define "geomq.configVolumes" }}
{{- $values := .root.Values }}
{{- $suffix := .suffix | default "" }}
{{- $own := print (include "geomq.secret" .root) $suffix }}
{{- $gossip := $values.gossip.secret | default $own -}}
- name: configuration
  projected:
    defaultMode: 0440
    sources:
      - configMap: {name: {{ print .region $suffix | quote }}}
      {{- if $values.certificate.caSecret }}
      {{- include "geomq.certificateSources" (dict "root" .root "own" $own) | nindent 6 }}
      - secret: {name: {{ $gossip | quote }}, items: [{key: gossip.key, path: gossip.key}]}
      {{- else }}
      {{- $certificate := and (include "geomq.tls" .root) ($values.certificate.secret | default $own) }}
      {{- range list $certificate $gossip | compact | uniq }}
      - secret: {name: {{ . | quote }}}
      {{- end }}
      {{- end }}
      {{- if include "geomq.hasUsers" .root }}
      - secret:
          name: {{ ($values.users).secret | default (print $own "-users") | quote }}
          items: [{key: users.yaml, path: users.yaml}]
      {{- end }}
{{- if include "geomq.hasAccessKeys" . }}
# The whole Secret is mounted, so that adding an access key does not change the pod.
- name: rocketmq
  secret: {secretName: {{ $values.rocketmq.secret | quote }}, defaultMode: 0440}
{{- end }}
{{- range $values.extraVolumes }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* The resources of a hook's container, which a namespace with a quota requires. */}}
{{- define "geomq.hookResources" -}}
resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {cpu: 500m, memory: 256Mi}}
{{- end }}

{{/* The annotations of a hook. Arguments: events and weight. A job that fails stays, so that its log can be read. */}}
{{- define "geomq.hook" }}
{{- dict "helm.sh/hook" .events "helm.sh/hook-weight" (toString .weight) "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" | toJson }}
{{- end }}

{{/* The specification of a broker's volume claim. */}}
{{- define "geomq.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.class }}
storageClassName: {{ . | quote }}
{{- end }}
resources: {requests: {storage: {{ .Values.storage.size | quote }}}}
{{- end }}

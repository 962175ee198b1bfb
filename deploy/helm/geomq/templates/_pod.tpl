{{/* The pod settings that brokers and backup jobs share. */}}
{{- define "geomq.pod" -}}
automountServiceAccountToken: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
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

{{/* The environment variables that give commands the nodes' certificate. */}}
{{- define "geomq.certificateEnv" }}
{{- if include "geomq.tls" $ }}
- {name: GEOMQ_CERT, value: /etc/geomq/tls.crt}
- {name: GEOMQ_KEY, value: /etc/geomq/tls.key}
- {name: GEOMQ_CA, value: /etc/geomq/ca.crt}
{{- end }}
{{- end }}

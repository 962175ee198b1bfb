{{- range $region, $here := .Values.run }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $region | quote }}
  labels:
    {{- include "geomq.labels" (dict "root" $ "region" $region) | nindent 4 }}
data:
  {{- range $number := untilStep 1 (int $here.brokers | add1 | int) 1 }}
  {{ $region }}-{{ $number }}.yaml: |
    {{- include "geomq.file" (dict "root" $ "region" $region "number" $number "here" $here) | nindent 4 }}
  {{- end }}
{{- end }}
{{- if or .Values.certificate.crt .Values.gossip.key }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "geomq.secret" . }}
stringData:
  {{- with .Values.certificate }}
  {{- if .crt }}
  tls.crt: {{ .crt | quote }}
  tls.key: {{ .key | quote }}
  ca.crt: {{ .ca | quote }}
  {{- end }}
  {{- end }}
  {{- with .Values.gossip.key }}
  gossip.key: {{ . | quote }}
  {{- end }}
{{- end }}
{{- with (.Values.users).file }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "geomq.secret" $ }}-users
stringData:
  users.yaml: {{ . | quote }}
{{- end }}

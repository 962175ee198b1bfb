{{/* Whether nodes use TLS. They do unless config.insecure is true and there is no certificate. */}}
{{- define "geomq.tls" -}}
{{- if or .Values.certificate.secret .Values.certificate.crt }}true{{ else if not .Values.config.insecure }}
{{- fail "there is no certificate: set certificate.secret, or certificate.crt, key and ca. For a trial that lets anybody in, set config.insecure" }}
{{- end }}
{{- end }}

{{- define "geomq.scheme" }}{{ if include "geomq.tls" . }}https{{ else }}http{{ end }}{{ end }}

{{/* The name of the Secret that holds inline secret values. */}}
{{- define "geomq.secret" }}{{ .Release.Name }}-geomq{{ end }}

{{- define "geomq.labels" -}}
app.kubernetes.io/name: geomq
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
geomq/region: {{ .region | quote }}
{{- end }}

{{/* A broker's DNS name within the cluster. */}}
{{- define "geomq.host" }}{{ .region }}-{{ .number }}.{{ .region }}.{{ .root.Release.Namespace }}.svc{{ end }}

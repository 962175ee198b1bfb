{{- range $region, $here := .Values.run }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $region | quote }}
  labels:
    {{- include "geomq.labels" (dict "root" $ "region" $region) | nindent 4 }}
data:
  {{- include "geomq.files" (dict "root" $ "region" $region "here" $here) | indent 2 }}
{{- end }}
{{- include "geomq.secrets" (dict "root" . "name" (include "geomq.secret" .)) }}

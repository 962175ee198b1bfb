{{- with .Values.monitoring }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $.Release.Name | quote }}
  labels:
    {{- toYaml .labels | nindent 4 }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ $.Release.Name | quote }}
      geomq/metrics: "true"
  endpoints:
    # The labels region and node of a metric need not be those of its target.
    - {port: gateway-admin, honorLabels: true}
    - port: admin
      honorLabels: true
      path: /metrics
      scheme: {{ include "geomq.scheme" $ }}
      {{- if include "geomq.tls" $ }}
      tlsConfig:
        serverName: {{ include "geomq.host" (dict "root" $ "region" (keys $.Values.run | sortAlpha | first) "number" 1) }}
        ca:
          secret: {{ include "geomq.ca" (dict "root" $ "own" (include "geomq.secret" $)) }}
        cert:
          secret: {name: {{ .certificateSecret | quote }}, key: tls.crt}
        keySecret: {name: {{ .certificateSecret | quote }}, key: tls.key}
      {{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $.Release.Name | quote }}
  labels:
    {{- toYaml .labels | nindent 4 }}
spec:
  {{- $.Files.Get "alerts.yml" | nindent 2 }}
{{- end }}
{{- end }}

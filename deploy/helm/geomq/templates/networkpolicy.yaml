{{- if (.Values.networkPolicy).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name | quote }}
spec:
  podSelector:
    matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [geomq, geomq-gateway]}]
    matchLabels: {app.kubernetes.io/instance: {{ .Release.Name | quote }}}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/instance: {{ .Release.Name | quote }}}
    {{- /* A rule with an empty `from` would allow all sources. */}}
    {{- with .Values.networkPolicy.clients }}
    - from: {{ toJson . }}
      ports: [{port: 4222}, {port: 4223}, {port: 9876}]
    {{- end }}
    {{- with .Values.networkPolicy.nodes }}
    - from: {{ toJson . }}
      ports: [{port: 4222}, {port: 7946}, {port: 7946, protocol: UDP}, {port: 8300}]
    {{- end }}
    {{- with .Values.networkPolicy.admin }}
    - from: {{ toJson . }}
      ports: [{port: 8300}, {port: 8310}]
    {{- end }}
{{- end }}

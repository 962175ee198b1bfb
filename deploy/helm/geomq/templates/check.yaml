{{- /* Before an upgrade changes anything, the new image checks copies of the new configurations. */}}
{{- if include "geomq.runsHooks" . }}
{{- $copy := include "geomq.hook" (dict "events" "pre-upgrade" "weight" 0) }}
{{- include "geomq.secrets" (dict "root" . "name" (print (include "geomq.secret" .) "-check") "annotations" (fromJson $copy)) }}
{{- range $region, $here := .Values.run }}
{{- $at := dict "root" $ "region" $region "here" $here "suffix" "-check" }}
{{- $checks := dict }}
{{- range $number := untilStep 1 (int $here.brokers | add1 | int) 1 }}
{{- $_ := set $checks (print "broker-" $number) (list "config" "check" (printf "/etc/geomq/%s-%d.yaml" $region $number)) }}
{{- end }}
{{- if include "geomq.gateways" $at }}
{{- $_ := set $checks "gateway" (list "gateway" "--check" "-c" (printf "/etc/geomq/%s-gateway.yaml" $region)) }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $region }}-check
  labels:
    {{- include "geomq.labels" $at | nindent 4 }}
  annotations: {{ $copy }}
data:
  {{- include "geomq.files" $at | indent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $region }}-check
  annotations: {{ include "geomq.hook" (dict "events" "pre-upgrade" "weight" 1) }}
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {{ include "geomq.jobLabels" (dict "root" $ "name" "check") }}
      annotations: {{ $.Values.podAnnotations | default dict | toJson }}
    spec:
      restartPolicy: Never
      {{- include "geomq.pod" $ | nindent 6 }}
      {{- include "geomq.account" $.Values.serviceAccountName | nindent 6 }}
      containers:
        {{- range $name, $args := $checks }}
        - name: {{ $name }}
          {{- include "geomq.container" $ | nindent 10 }}
          args: {{ toJson $args }}
          env:
            {{- include "geomq.configEnv" $ | nindent 12 }}
          {{- include "geomq.hookResources" $ | nindent 10 }}
          volumeMounts:
            {{- include "geomq.configMounts" $at | nindent 12 }}
        {{- end }}
      volumes:
        {{- include "geomq.configVolumes" $at | nindent 8 }}
{{- end }}
{{- end }}

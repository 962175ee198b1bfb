{{- range $region, $here := .Values.run }}
{{- $at := dict "root" $ "region" $region "here" $here }}
{{- with $replicas := include "geomq.gateways" $at }}
{{- $labels := include "geomq.gatewayLabels" $at }}
---
# Gateways have their own pods, so that they can fail clients over when the brokers' pods are gone.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $region }}-gateway
  labels:
    {{- $labels | nindent 4 }}
spec:
  replicas: {{ $replicas }}
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- $labels | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (fromYaml $labels) ($.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        geomq/configuration: {{ list (include "geomq.gatewayFile" $at) $.Values.config.tls | toJson | sha256sum | quote }}
        {{- with $.Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "geomq.pod" $ | nindent 6 }}
      {{- include "geomq.account" $.Values.serviceAccountName | nindent 6 }}
      {{- include "geomq.scheduling" (dict "root" $ "labels" $labels) | indent 6 }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels:
                    {{- $labels | nindent 20 }}
            {{- end }}
      containers:
        - name: gateway
          {{- include "geomq.container" $ | nindent 10 }}
          args: [gateway, -c, /etc/geomq/{{ $region }}-gateway.yaml]
          env:
            {{- include "geomq.configEnv" $ | nindent 12 }}
          {{- if semverCompare ">=1.30.0-0" $.Capabilities.KubeVersion.Version }}
          # The gateway accepts connections until the Service has dropped its pod.
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          {{- end }}
          ports:
            - {name: gateway, containerPort: 4223}
            - {name: gateway-admin, containerPort: 8310}
          livenessProbe:
            httpGet: {path: /healthz, port: gateway-admin}
            timeoutSeconds: 10
          # A gateway stays in the Service during a failover, when it briefly has no broker.
          readinessProbe:
            httpGet: {path: /readyz, port: gateway-admin}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 10
          {{- $resources := ($.Values.gateways).resources | default (dict "requests" (dict "cpu" "100m" "memory" "128Mi")) }}
          {{- /* A namespace with a quota on limits rejects pods that have none. */}}
          resources: {{ merge (deepCopy $resources) (pick ($.Values.resources | default dict) "limits") | toJson }}
          volumeMounts:
            - {name: configuration, mountPath: /etc/geomq, readOnly: true}
            {{- range $.Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        # Gateways get none of the nodes' secrets. The nodes' files are left out too, because `config` may contain some.
        - name: configuration
          projected:
            defaultMode: 0440
            sources:
              - configMap:
                  name: {{ $region | quote }}
                  items: [{key: {{ $region }}-gateway.yaml, path: {{ $region }}-gateway.yaml}]
              {{- if include "geomq.tls" $ }}
              {{- include "geomq.certificateSources" (dict "root" $ "own" (include "geomq.secret" $) "secret" ($.Values.gateways).certificateSecret) | nindent 14 }}
              {{- end }}
        {{- range $.Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
{{- if dig "enabled" true ($.Values.disruptionBudget | default dict) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $region }}-gateway
  labels:
    {{- $labels | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- $labels | nindent 6 }}
{{- end }}
{{- if $.Values.monitoring.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $region }}-gateway
  labels:
    {{- $labels | nindent 4 }}
    geomq/metrics: "true"
spec:
  clusterIP: None
  selector:
    {{- $labels | nindent 4 }}
  ports: [{name: gateway-admin, port: 8310}]
{{- end }}
{{- end }}
{{- end }}

{{- range $region, $here := .Values.run }}
{{- $at := dict "root" $ "region" $region "here" $here }}
{{- $labels := include "geomq.labels" $at }}
{{- $gateways := include "geomq.gateways" $at }}
{{- $drains := and $gateways (eq (int $here.brokers) 1) (gt (len $.Values.regions) 1) }}
{{- $rocketmq := and $.Values.rocketmq.enabled (not (has $region $.Values.witnesses)) }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $region | quote }}
  labels:
    {{- $labels | nindent 4 }}
  annotations:
    geomq/brokers: {{ int $here.brokers | quote }}
spec:
  serviceName: {{ $region | quote }}
  replicas: {{ include "geomq.replicas" $here }}
  ordinals: {start: 1}
  # Brokers need each other to be ready. The job in rollout.yaml restarts one at a time, and owns updateStrategy.
  podManagementPolicy: Parallel
  minReadySeconds: 30
  selector:
    matchLabels:
      {{- $labels | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (fromYaml $labels) ($.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        # A change that cannot be reloaded restarts the brokers one at a time.
        geomq/configuration: {{ include "geomq.restartChecksum" $at | quote }}
        {{- if not (has $region $.Values.witnesses) }}
        geomq/generation: {{ include "geomq.generation" $ | quote }}
        {{- end }}
        {{- with $.Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      # A graceful shutdown waits up to 55 s for clients and leaderships to move, and then flushes all data.
      terminationGracePeriodSeconds: {{ if $drains }}180{{ else }}120{{ end }}
      {{- include "geomq.pod" $ | nindent 6 }}
      {{- include "geomq.account" $.Values.serviceAccountName | nindent 6 }}
      {{- include "geomq.scheduling" (dict "root" $ "labels" $labels) | indent 6 }}
      affinity:
        podAntiAffinity:
          {{- if eq $.Values.apart "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- $labels | nindent 18 }}
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range $weight, $key := dict "100" "topology.kubernetes.io/zone" "50" "kubernetes.io/hostname" }}
            - weight: {{ $weight }}
              podAffinityTerm:
                topologyKey: {{ $key }}
                labelSelector:
                  matchLabels:
                    {{- $labels | nindent 20 }}
            {{- end }}
      containers:
        - name: geomq
          {{- include "geomq.container" $ | nindent 10 }}
          args: [server, -c, /etc/geomq/$(NODE).yaml]
          env:
            # For kubectl exec {{ $region }}-1 -- geomq status
            - {name: GEOMQ_ADMIN, value: "{{ include "geomq.scheme" $ }}://localhost:8300"}
            {{- include "geomq.certificateEnv" $ | indent 12 }}
            - {name: GEOMQ_WATCH_CONFIG, value: "true"}
            {{- include "geomq.configEnv" $ | nindent 12 }}
            - {name: GEOMQ_NODE_CONFIG, value: /etc/geomq/{{ $region }}-1.yaml}
          {{- if $drains }}
          # A region's only broker hands its work to another region. If the drain fails, the pod stops anyway.
          lifecycle:
            preStop:
              exec: {command: [/usr/bin/geomq, kubernetes, drain, {{ $region | quote }}, --yes, --reason=its pod is stopping]}
          {{- end }}
          ports:
            - {name: nats, containerPort: 4222}
            # The clients' Service sends NATS connections to the pods that have a port called gateway.
            - {name: {{ if $gateways }}node-gateway{{ else }}gateway{{ end }}, containerPort: 4223}
            - {name: cluster, containerPort: 6222}
            - {name: gossip, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: admin, containerPort: 8300}
            {{- if $rocketmq }}
            - {name: rocketmq, containerPort: 9876}
            {{- end }}
          # A node responds once its store is open, which is slow after a power failure or an in-process
          # restart. Killing it meanwhile only restarts the recovery.
          startupProbe:
            httpGet: &healthz {path: /healthz, port: admin, scheme: {{ include "geomq.scheme" $ | upper }}}
            periodSeconds: 5
            failureThreshold: 17280 # a day
          livenessProbe:
            httpGet: *healthz
            periodSeconds: 30
            timeoutSeconds: 10
            failureThreshold: 20
          # A pod also stays in the clients' Service while its region is down and its gateway has failed over.
          readinessProbe:
            httpGet: {path: "/readyz?gateway=true", port: admin, scheme: {{ include "geomq.scheme" $ | upper }}}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            {{- toYaml $.Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- include "geomq.configMounts" $at | nindent 12 }}
      volumes:
        {{- include "geomq.configVolumes" $at | nindent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "geomq.claim" $ | nindent 8 }}
{{- $budget := $.Values.disruptionBudget | default dict }}
{{- $unavailable := dig "maxUnavailable" 1 $budget | int }}
{{- if and (dig "enabled" true $budget) (or (gt (int $here.brokers) 1) (eq $unavailable 0)) }}
---
# Voluntary disruptions must leave a quorum.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $region | quote }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  maxUnavailable: {{ $unavailable }}
  selector:
    matchLabels:
      {{- $labels | nindent 6 }}
{{- end }}
{{- end }}

{{- range $region, $here := .Values.run }}
{{- $at := dict "root" $ "region" $region }}
{{- $labels := include "geomq.labels" $at }}
{{- $rocketmq := and $.Values.rocketmq.enabled (not (has $region $.Values.witnesses)) }}
---
# Gives each broker a DNS name, even while it is starting.
apiVersion: v1
kind: Service
metadata:
  name: {{ $region | quote }}
  labels:
    {{- $labels | nindent 4 }}
    geomq/metrics: "true"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- $labels | nindent 4 }}
  ports:
    - {name: nats, port: 4222}
    - {name: cluster, port: 6222}
    - {name: gossip, port: 7946}
    - {name: admin, port: 8300}
    {{- if $rocketmq }}
    - {name: rocketmq, port: 9876}
    {{- end }}
{{- if not (has $region $.Values.witnesses) }}
---
# Where applications connect.
apiVersion: v1
kind: Service
metadata:
  name: {{ $region }}-clients
  labels:
    {{- $labels | nindent 4 }}
spec:
  selector:
    {{- $hadBrokers := lookup "apps/v1" "StatefulSet" $.Release.Namespace $region }}
    {{- $readyGateways := lookup "apps/v1" "Deployment" $.Release.Namespace (print $region "-gateway") | dig "status" "readyReplicas" 0 }}
    {{- if not (include "geomq.gateways" $at) }}
    {{- $labels | nindent 4 }}
    {{- else if or $rocketmq (and $hadBrokers (not $readyGateways)) }}
    # Selects brokers and gateways, and each named port goes to the pods that have it. Brokers serve RocketMQ, and those
    # that are older than the gateway pods also serve NATS until they restart.
    {{- omit (fromYaml $labels) "app.kubernetes.io/name" | toYaml | nindent 4 }}
    {{- else }}
    {{- include "geomq.gatewayLabels" $at | nindent 4 }}
    {{- end }}
  ports:
    - {name: nats, port: 4222, targetPort: {{ if include "geomq.gateways" $at }}gateway{{ else if $.Values.gateway }}4223{{ else }}nats{{ end }}}
    {{- if $rocketmq }}
    - {name: rocketmq, port: 9876, targetPort: rocketmq}
    {{- end }}
{{- end }}
{{- if $.Values.loadBalancer.enabled }}
{{- $balancer := $.Values.loadBalancer }}
{{- $nodePort := eq ($balancer.type | default "LoadBalancer") "NodePort" }}
{{- $udp := dig "udp" true $balancer }}
{{- range $i, $_ := $here.addresses }}
{{- $address := include "geomq.address" (dict "root" $ "region" $region "number" (add1 $i) "here" $here) | fromYaml }}
{{- $isName := regexMatch "^[^:]*[a-z.]$" $address.host }}
{{- range $suffix := and $udp $balancer.separateUDP | default false | ternary (list "" "-udp") (list "") }}
---
# Exposes one broker to other regions.
apiVersion: v1
kind: Service
metadata:
  name: {{ $region }}-{{ add1 $i }}{{ $suffix }}
  labels:
    {{- $labels | nindent 4 }}
  annotations:
    {{- $dns := and $isName (not $nodePort) | ternary (dict "external-dns.alpha.kubernetes.io/hostname" $address.host) (dict) }}
    {{- merge (dict) $address.annotations $balancer.annotations $dns | toYaml | nindent 4 }}
spec:
  {{- if $nodePort }}
  type: NodePort
  {{- else }}
  type: LoadBalancer
  {{- if not $isName }}
  loadBalancerIP: {{ $address.host | quote }}
  {{- end }}
  {{- with $balancer.class }}
  loadBalancerClass: {{ . | quote }}
  {{- end }}
  {{- with $balancer.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- end }}
  {{- with $balancer.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $region }}-{{ add1 $i }}
  ports:
    {{- $names := list }}
    {{- if not $suffix }}
    {{- $names = list "nats" "gossip" "admin" (ternary "rocketmq" "" $rocketmq) | compact }}
    {{- end }}
    {{- if or $suffix (and $udp (not $balancer.separateUDP)) }}
    {{- $names = append $names "gossip-udp" }}
    {{- end }}
    {{- range $names }}
    {{- $port := get $address.ports (trimSuffix "-udp" .) }}
    - name: {{ . }}
      port: {{ $port }}
      {{- $target := get (dict "nats" 4222 "gossip" 7946 "gossip-udp" 7946 "admin" 8300 "rocketmq" 9876) . }}
      {{- if ne (int $port) $target }}
      targetPort: {{ $target }}
      {{- end }}
      {{- if hasSuffix "-udp" . }}
      protocol: UDP
      {{- end }}
      {{- if $nodePort }}
      nodePort: {{ $port }}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

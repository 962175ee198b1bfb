{{- range $region, $here := .Values.run }}
{{- $labels := include "geomq.labels" (dict "root" $ "region" $region) }}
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
    {{- $labels | nindent 4 }}
  ports:
    - {name: nats, port: 4222, targetPort: {{ ternary "gateway" "nats" $.Values.gateway }}}
    {{- if $rocketmq }}
    - {name: rocketmq, port: 9876}
    {{- end }}
{{- end }}
{{- if $.Values.loadBalancer.enabled }}
{{- range $i, $address := $here.addresses }}
{{- range $suffix := $.Values.loadBalancer.separateUDP | default false | ternary (list "" "-udp") (list "") }}
---
# Exposes one broker to other regions.
apiVersion: v1
kind: Service
metadata:
  name: {{ $region }}-{{ add1 $i }}{{ $suffix }}
  labels:
    {{- $labels | nindent 4 }}
  annotations:
    {{- $name := regexMatch "^[^:]*[a-z.]$" $address | ternary (dict "external-dns.alpha.kubernetes.io/hostname" $address) (dict) }}
    {{- merge (dict) $.Values.loadBalancer.annotations $name | toYaml | nindent 4 }}
spec:
  type: LoadBalancer
  {{- if not $name }}
  loadBalancerIP: {{ $address | quote }}
  {{- end }}
  {{- with $.Values.loadBalancer.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $region }}-{{ add1 $i }}
  ports:
    {{- if not $suffix }}
    - {name: nats, port: 4222}
    - {name: gossip, port: 7946}
    - {name: admin, port: 8300}
    {{- if $rocketmq }}
    - {name: rocketmq, port: 9876}
    {{- end }}
    {{- end }}
    {{- if or $suffix (not $.Values.loadBalancer.separateUDP) }}
    - {name: gossip-udp, port: 7946, protocol: UDP}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

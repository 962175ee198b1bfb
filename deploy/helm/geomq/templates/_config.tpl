{{/* The configuration of one broker. Arguments: root, region, number and here (the region's values). */}}
{{- define "geomq.config" }}
{{- $values := .root.Values }}
{{- $address := include "geomq.address" . | fromYaml }}
{{- $host := $address.bracketed }}
{{- $witness := has .region $values.witnesses }}
{{- $rocketmq := and $values.rocketmq.enabled (not $witness) }}
{{- $join := $values.join }}
{{- range $region, $here := $values.run }}
{{- range $number := untilStep 1 (int $here.brokers | add1 | int) 1 }}
{{- if or (ne $region $.region) (ne $number $.number) }}
{{- $join = append $join (printf "%s:7946" (include "geomq.host" (dict "root" $.root "region" $region "number" $number))) }}
{{- end }}
{{- end }}
{{- end }}
region: {{ .region | quote }}
node: {{ .region }}-{{ .number }}
regions: {{ toJson $values.regions }}
witnesses: {{ toJson $values.witnesses }}
data: /data
{{- with include "geomq.memoryLimit" .root }}
memory: {limit: {{ quote . }}}
{{- end }}
{{- if include "geomq.tls" .root }}
tls: {cert: tls.crt, key: tls.key, ca: ca.crt}
{{- end }}
{{- if include "geomq.hasUsers" .root }}
users_file: users.yaml
{{- end }}
listen:
  nats: 0.0.0.0:4222
  gossip: 0.0.0.0:7946
  admin: 0.0.0.0:8300
  {{- if gt (int .here.brokers) 1 }}
  cluster: 0.0.0.0:6222
  {{- end }}
  {{- if and $values.gateway (not $witness) }}
  gateway: 0.0.0.0:4223
  {{- end }}
  {{- if $rocketmq }}
  rocketmq: 0.0.0.0:9876
  {{- end }}
advertise:
  nats: {{ printf "%s:%v" $host $address.ports.nats | quote }}
  {{- /* Gossip announces an IP address, and after a restart DNS may still have that of the previous pod. */}}
  gossip: {{ printf "%s:%v" (ternary "[${POD_IP}]" $host (empty .here.addresses)) $address.ports.gossip | quote }}
  admin: {{ printf "%s:%v" $host $address.ports.admin | quote }}
  {{- if $rocketmq }}
  rocketmq: {{ printf "%s:%v" $host $address.ports.rocketmq | quote }}
rocketmq:
  networks: {{ toJson $values.rocketmq.networks }}
  {{- with $values.rocketmq.accessKeys }}
  access_keys:
    {{- range . }}
    {{- $user := ternary (dict "user" "rocketmq") (dict) (eq (include "geomq.hasDefaultUsers" $.root) "true") }}
    - {{ merge (dict "secret_file" (printf "/etc/geomq-rocketmq/%s" .key)) . $user | toJson }}
    {{- end }}
  {{- end }}
  {{- end }}
gossip:
  key_file: gossip.key
  {{- with $join }}
  join: {{ toJson . }}
  {{- end }}
{{- if $witness }}
role: witness
{{- else }}
logs:
  {{- toYaml $values.logs | nindent 2 }}
{{- end }}
{{- if gt (int .here.brokers) 1 }}
broker:
  brokers: {{ .here.brokers }}
  routes:
    {{- range $number := untilStep 1 (int .here.brokers | add1 | int) 1 }}
    {{- if ne $number $.number }}
    - {{ include "geomq.host" (dict "root" $.root "region" $.region "number" $number) }}:6222
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}

{{/*
The memory budget of a broker whose container has no limit: its request, above which the kubelet evicts it first.
A quantity with a decimal unit or without a unit is converted to the syntax of the configuration.
*/}}
{{- define "geomq.memoryLimit" }}
{{- $resources := .Values.resources | default dict }}
{{- if not ($resources.limits).memory }}
{{- with ($resources.requests).memory }}
{{- if regexMatch "[KMGT]i$" (toString .) }}{{ . }}
{{- else if regexMatch "[kMGT]$" (toString .) }}{{ . }}B
{{- else }}{{ float64 . | int64 }}B
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The configuration of one broker with the value `config` applied. Arguments as for geomq.config. */}}
{{- define "geomq.file" }}
{{- mustMergeOverwrite (include "geomq.config" . | fromYaml) (deepCopy .root.Values.config) | toYaml }}
{{- end }}

{{/*
A checksum of a region's settings that take effect only on a restart. Arguments: root, region and here.
Logs are left out: a checksum cannot distinguish a new log, which is reloaded, from a changed one.
*/}}
{{- define "geomq.restartChecksum" }}
{{- $all := list }}
{{- range $number := untilStep 1 (int .here.brokers | add1 | int) 1 }}
{{- $c := include "geomq.file" (dict "root" $.root "region" $.region "number" $number "here" $.here) | fromYaml }}
{{- $noScrub := regexMatch "^[0.]+[^0-9]*$" (toString ($c.scrub).rate) }}
{{- range $section, $keys := dict "broker" (list "open_wait") "link" (list "credit" "frame" "compression" "host_congestion" "via") "own" (list "max_bytes") }}
{{- range $keys }}{{ $_ := unset (get $c $section | default dict) . }}{{ end }}
{{- if not (get $c $section) }}{{ $_ := unset $c $section }}{{ end }}
{{- end }}
{{- $all = append $all (list $noScrub (omit $c "gossip" "gateway" "rocketmq" "disk" "scrub" "status" "alerts" "logs")) }}
{{- end }}
{{- toJson $all | sha256sum }}
{{- end }}

{{/* The configuration of a region's gateway pods. Arguments: root, region and here. */}}
{{- define "geomq.gatewayFile" }}
{{- $values := .root.Values }}
{{- $node := include "geomq.file" (dict "root" .root "region" .region "number" 1 "here" .here) | fromYaml }}
{{- $join := list }}
{{- range keys $values.run | sortAlpha | concat (list .region) | uniq }}
{{- $join = concat $join (include "geomq.adminURLs" (dict "root" $.root "region" .) | splitList ",") }}
{{- end }}
{{- /* A gateway that starts while its region is down needs a node elsewhere. */}}
{{- $seeds := list }}
{{- range $values.join }}
{{- $seeds = append $seeds (printf "%s://%s:8300" (include "geomq.scheme" $.root) (regexReplaceAll `:\d+$` . "")) }}
{{- end -}}
region: {{ .region | quote }}
listen: 0.0.0.0:4223
admin: 0.0.0.0:8310
insecure: true # probes and Prometheus reach the admin port without a login
join: {{ ($values.gateways).join | default $seeds | concat $join | uniq | toJson }}
{{- with $node.tls }}
tls:
  cert: tls.crt
  key: tls.key
  client_ca: {{ .ca | quote }}
  {{- if not (dig "verify" true .) }}
  client_cert_optional: true
  {{- end }}
  {{- if .optional }}
  optional: true
  {{- end }}
  backend_cert: tls.crt
  backend_key: tls.key
  backend_ca: {{ .ca | quote }}
{{- end }}
{{- with omit ($node.gateway | default dict) "elsewhere" }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The data of a region's ConfigMap. Arguments: root, region and here. */}}
{{- define "geomq.files" }}
{{- range $number := untilStep 1 (int .here.brokers | add1 | int) 1 }}
{{ $.region }}-{{ $number }}.yaml: |
  {{- include "geomq.file" (dict "root" $.root "region" $.region "number" $number "here" $.here) | nindent 2 }}
{{- end }}
{{- if include "geomq.gateways" . }}
{{ .region }}-gateway.yaml: |
  {{- include "geomq.gatewayFile" . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The users file of a release that was given none. It depends on no value, because all releases need the same one. */}}
{{- define "geomq.defaultUsers" -}}
# Other certificates of the CA are applications: they can use every log, but have no admin role.
unlisted: allow
users:
  - {name: operator, certificate: CN=operator, admin: admin}
  - {name: backup, certificate: CN=backup, admin: admin, rights: none}
  - {name: prometheus, certificate: CN=prometheus, admin: view, rights: none}
  - {name: gateway, certificate: CN=gateway, admin: view, forwards_logins: true}
  - {name: rocketmq, certificate: CN=rocketmq} # the user of all access keys
{{ end }}

{{/* The Secrets with inline values. Arguments: root, name and optionally annotations. */}}
{{- define "geomq.secrets" }}
{{- $values := .root.Values }}
{{- if or $values.certificate.crt $values.gossip.key }}
---
apiVersion: v1
kind: Secret
metadata: {{ omit . "root" | toJson }}
stringData:
  {{- if $values.certificate.crt }}
  tls.crt: {{ $values.certificate.crt | quote }}
  tls.key: {{ $values.certificate.key | quote }}
  ca.crt: {{ $values.certificate.ca | quote }}
  {{- end }}
  {{- with $values.gossip.key }}
  gossip.key: {{ . | quote }}
  {{- end }}
{{- end }}
{{- with ternary (include "geomq.defaultUsers" .) ($values.users).file (eq (include "geomq.hasDefaultUsers" .root) "true") }}
---
apiVersion: v1
kind: Secret
metadata: {{ set (omit $ "root") "name" (print $.name "-users") | toJson }}
stringData:
  users.yaml: {{ . | quote }}
{{- end }}
{{- end }}

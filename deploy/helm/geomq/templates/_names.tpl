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

{{- define "geomq.gatewayLabels" -}}
app.kubernetes.io/name: geomq-gateway
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
geomq/region: {{ .region | quote }}
{{- end }}

{{- define "geomq.wasGivenUsers" }}{{ if or (.Values.users).secret (.Values.users).file }}true{{ end }}{{ end }}

{{/* Whether nodes have a users file. With TLS they need one, because an unlisted certificate has no admin role. */}}
{{- define "geomq.hasUsers" }}{{ or (include "geomq.wasGivenUsers" .) (include "geomq.tls" .) }}{{ end }}

{{/* Whether the chart generates the users file. */}}
{{- define "geomq.hasDefaultUsers" }}{{ if not (include "geomq.wasGivenUsers" .) }}{{ include "geomq.tls" . }}{{ end }}{{ end }}

{{- define "geomq.runsHooks" }}{{ if ne (toString .Values.upgradeJobs) "false" }}true{{ end }}{{ end }}

{{/* Brokers of different generations cannot share a cluster, and a new one converts its data. Those of 0.5.0 have none. */}}
{{- define "geomq.generation" }}1{{ end }}

{{/* Why the upgrade to a new generation must not stop a region, or nothing. Arguments: root and region. */}}
{{- define "geomq.refusal" }}
{{- $values := .root.Values }}
{{- $harm := "" }}
{{- range $values.logs }}
{{- $regions := .regions | default $values.regions }}
{{- $needed := (.confirm).regions | default 0 | int }}
{{- $refuses := and $needed (ne (toString (.confirm).fallback) "async") }}
{{- if and $refuses (has $.region $regions) (gt (add $needed 2) (len $regions)) }}
{{- $harm = printf "%s refuses publishes meanwhile, because too few regions can confirm them" .name }}
{{- end }}
{{- end }}
{{- if eq (len $values.regions) 1 }}
{{- $harm = printf "%s is the only region, so the deployment is down meanwhile" .region }}
{{- end }}
{{- if and $harm (has .region $values.regions) (not $values.acceptDowntime) }}
{{- printf "this upgrade stops all brokers of %s while they convert their data. %s. Set acceptDowntime=true to proceed. See docs/kubernetes.md#upgrading-from-050" .region $harm }}
{{- end }}
{{- end }}

{{/*
The number of a region's gateway pods, or nothing if it has none. Arguments: root and region.
*/}}
{{- define "geomq.gateways" }}
{{- $values := .root.Values }}
{{- $failsOver := and $values.gateway (dig "gateway" "elsewhere" true $values.config) (not (has .region $values.witnesses)) }}
{{- if $failsOver }}
{{- with dig "replicas" 2 ($values.gateways | default dict) | int }}{{ . }}{{ end }}
{{- end }}
{{- end }}

{{/* The number of a region's brokers that run. Its argument is the region's values. */}}
{{- define "geomq.replicas" }}
{{- $stopped := .stopped | default "none" }}
{{- if or .restore (eq $stopped "all") }}0{{ else if eq $stopped "last" }}{{ sub .brokers 1 }}{{ else }}{{ .brokers }}{{ end }}
{{- end }}

{{/* A broker's advertised host, its ports and its Service's annotations, as YAML. Arguments: root, region, number and here. */}}
{{- define "geomq.address" }}
{{- $address := include "geomq.host" . }}
{{- with .here.addresses }}{{ $address = index . (sub $.number 1 | int) }}{{ end }}
{{- if kindIs "string" $address }}{{ $address = dict "host" $address }}{{ end }}
host: {{ $address.host | quote }}
bracketed: {{ ternary (printf "[%s]" $address.host) $address.host (contains ":" $address.host) | quote }}
ports: {{ merge (dict) ($address.ports | default dict) (dict "nats" 4222 "gossip" 7946 "admin" 8300 "rocketmq" 9876) | toJson }}
annotations: {{ $address.annotations | default dict | toJson }}
{{- end }}

{{/* The advertised admin URLs of a region's brokers, separated by commas. Arguments: root and region. */}}
{{- define "geomq.adminURLs" }}
{{- $here := get .root.Values.run .region }}
{{- $urls := list }}
{{- range $i := until (int $here.brokers) }}
{{- $address := include "geomq.address" (dict "root" $.root "region" $.region "number" (add1 $i) "here" $here) | fromYaml }}
{{- $urls = append $urls (printf "%s://%s:%v" (include "geomq.scheme" $.root) $address.bracketed $address.ports.admin) }}
{{- end }}
{{- join "," $urls }}
{{- end }}

{{/* A quantity in bytes. The API server changes the notation of quantities, such as 1024Mi to 1Gi. */}}
{{- define "geomq.bytes" }}
{{- $bytes := regexFind "^[0-9.]+" . | float64 }}
{{- $unit := regexFind "[a-zA-Z]" . }}
{{- if eq $unit "m" }}{{ $bytes = divf $bytes 1000 }}{{ end }}
{{- range get (dict "k" 1 "K" 1 "M" 2 "G" 3 "T" 4 "P" 5 "E" 6) $unit | int | until }}
{{- $bytes = mulf $bytes (hasSuffix "i" $ | ternary 1024 1000) }}
{{- end }}
{{- int64 $bytes }}
{{- end }}

{{- /* Rejects values that would produce a broken deployment. The types of values are in values.schema.json. */}}
{{- if not .Values.run }}
{{- fail "run is empty: name the region that this release runs, with its brokers" }}
{{- end }}
{{- range $region, $here := .Values.run }}
{{- if and (not (has $region $.Values.regions)) (not (has $region $.Values.witnesses)) }}
{{- fail (printf "run: %s is neither in regions nor in witnesses" $region) }}
{{- end }}
{{- if and (has $region $.Values.witnesses) (ne (int $here.brokers) 1) }}
{{- fail (printf "run.%s: a witness is one node: set brokers to 1" $region) }}
{{- end }}
{{- if and $here.addresses (ne (len $here.addresses) (int $here.brokers)) }}
{{- fail (printf "run.%s has %d brokers and %d addresses; each broker needs one" $region (int $here.brokers) (len $here.addresses)) }}
{{- end }}
{{- if and (not $here.addresses) (or $.Values.loadBalancer.enabled $.Values.join) }}
{{- fail (printf "run.%s has no addresses, by which other regions reach its brokers" $region) }}
{{- end }}
{{- if and (eq (toString $here.stopped) "last") (le (int $here.brokers) 3) }}
{{- fail (printf "run.%s.stopped: a cluster needs at least three brokers" $region) }}
{{- end }}
{{- if and $here.restore (not ($.Values.backup).address) }}
{{- fail (printf "run.%s.restore needs backup.address" $region) }}
{{- end }}
{{- range $i, $_ := $here.addresses }}
{{- $address := include "geomq.address" (dict "root" $ "region" $region "number" (add1 $i) "here" $here) | fromYaml }}
{{- if regexMatch `^([^:]*|\[.*\]):\d+$` $address.host }}
{{- fail (printf "run.%s.addresses: %s has a port, but a broker has several: write {host: HOST, ports: {nats: PORT, gossip: PORT, admin: PORT}}" $region $address.host) }}
{{- end }}
{{- if and $.Values.loadBalancer.separateUDP (regexMatch "^[^:]*[a-z.]$" $address.host) }}
{{- fail (printf "loadBalancer.separateUDP needs IP addresses, so that both Services of a broker get the same one; %s is a name" $address.host) }}
{{- end }}
{{- if eq (toString $.Values.loadBalancer.type) "NodePort" }}
{{- $given := index $here.addresses $i }}
{{- $rocketmq := and $.Values.rocketmq.enabled (not (has $region $.Values.witnesses)) }}
{{- range list "nats" "gossip" "admin" (ternary "rocketmq" "" $rocketmq) | compact }}
{{- if or (kindIs "string" $given) (not (dig "ports" . 0 $given)) }}
{{- fail (printf "run.%s.addresses: with NodePort, %s needs ports.%s" $region $address.host .) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- if and $here.addresses ($.Values.networkPolicy).enabled (not $.Values.networkPolicy.nodes) }}
{{- fail "networkPolicy.nodes is empty: list the networks from which nodes connect to the brokers' addresses" }}
{{- end }}
{{- end }}
{{- if and (not .Values.join) (gt (len .Values.regions) 1) (eq (len .Values.run) 1) }}
{{- fail "join is empty: name a member of another region, such as eu-west-1.example.com:7946" }}
{{- end }}
{{- if not (or .Values.gossip.secret .Values.gossip.key) }}
{{- fail "there is no gossip key: set gossip.secret or gossip.key" }}
{{- end }}
{{- if and .Values.certificate.crt (not (and .Values.certificate.key (or .Values.certificate.ca .Values.certificate.caSecret))) }}
{{- fail "certificate.crt needs certificate.key and certificate.ca beside it" }}
{{- end }}
{{- range .Values.logs }}
{{- $others := sub (len (.regions | default $.Values.regions)) 1 | int }}
{{- if and (.confirm).regions (gt (int .confirm.regions) $others) }}
{{- fail (printf "logs: %s has confirm.regions %d, but is in only %d besides each origin" .name (int .confirm.regions) $others) }}
{{- end }}
{{- end }}
{{- with .Values.rocketmq }}
{{- if and .enabled (not .accessKeys) (not $.Values.config.insecure) }}
{{- fail "rocketmq.accessKeys is empty: add a key, and name the Secret with its secret key in rocketmq.secret" }}
{{- end }}
{{- if and .enabled .accessKeys (not .secret) }}
{{- fail "rocketmq.secret is empty: name the Secret that has the secret key of each of rocketmq.accessKeys" }}
{{- end }}
{{- end }}
{{- $users := include "geomq.wasGivenUsers" . }}
{{- $tls := include "geomq.tls" . }}
{{- if (.Values.backup).enabled }}
{{- with .Values.backup }}
{{- if not (or (hasPrefix "s3://" .address) (and .claim (regexMatch "^/backups(/|$)" .address))) }}
{{- fail "backup.address must be s3://BUCKET/PREFIX, or /backups with backup.claim: other paths do not outlive the job" }}
{{- end }}
{{- if and $users (not .secret) (not (and $tls .certificateSecret)) }}
{{- fail "backup.secret is empty: name a Secret with an administrator's GEOMQ_USER and GEOMQ_PASSWORD, or one with an administrator's certificate in backup.certificateSecret" }}
{{- end }}
{{- if and $tls (not $users) (not .certificateSecret) }}
{{- fail "backup.certificateSecret is empty: name a Secret with a certificate for CN=backup. See docs/kubernetes.md#certificates-and-users" }}
{{- end }}
{{- end }}
{{- end }}
{{- if regexMatch `^v?0\.[0-4]\.\d+(@|$)` (toString .Values.image.tag) }}
{{- fail (printf "image.tag is %s, which this chart cannot run: upgrade to 0.5.0 with the chart of that release first" .Values.image.tag) }}
{{- end }}
{{- if and $tls .Values.monitoring.enabled (not .Values.monitoring.certificateSecret) }}
{{- fail "monitoring.certificateSecret is empty: name a Secret with a certificate for CN=prometheus. See docs/kubernetes.md#certificates-and-users" }}
{{- end }}
{{- range $region, $_ := .Values.run }}
{{- if and $tls (include "geomq.gateways" (dict "root" $ "region" $region)) (not ($.Values.gateways).certificateSecret) }}
{{- fail "gateways.certificateSecret is empty: name a Secret with a certificate for CN=gateway. See docs/kubernetes.md#certificates-and-users" }}
{{- end }}
{{- end }}
{{- /* An upgrade from 0.5.0 lists the gateways last, because its nodes cannot read forwards_logins. */}}
{{- $inlineUsers := and (.Values.users).file (not .Values.users.secret) }}
{{- $gatewaysLogIn := and $tls (not (.Values.config.tls).optional) }}
{{- if and .Release.IsInstall $inlineUsers $gatewaysLogIn }}
{{- $listed := false }}
{{- range (fromYaml .Values.users.file).users }}
{{- $listed = or $listed .forwards_logins }}
{{- end }}
{{- range $region, $_ := .Values.run }}
{{- if and (not $listed) (include "geomq.gateways" (dict "root" $ "region" $region)) }}
{{- fail "users.file has no user with forwards_logins for the gateways. Run: geomq user add gateway --certificate CN=gateway --admin view --rights none --forwards-logins --file users.yaml" }}
{{- end }}
{{- end }}
{{- end }}

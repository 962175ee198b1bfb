{{- /* Restarts the brokers of a release, one region at a time; see internal/tool/rollout. */}}
{{- $regions := list }}
{{- $nodes := list }}
{{- $pods := list }}
{{- $flags := dict "hold" (list (print "--generation=" (include "geomq.generation" .))) "restart" list }}
{{- range $region, $here := .Values.run }}
{{- if include "geomq.replicas" $here | int }}
{{- $regions = append $regions $region }}
{{- $nodes = append $nodes (include "geomq.adminURLs" (dict "root" $ "region" $region)) }}
{{- range until (int $here.brokers) }}
{{- $pods = append $pods (printf "%s-%d" $region (add1 .)) }}
{{- end }}
{{- with include "geomq.refusal" (dict "root" $ "region" $region) }}
{{- $_ := set $flags "hold" (append $flags.hold (printf "--refuse=%s=%s" $region .)) }}
{{- end }}
{{- end }}
{{- end }}
{{- if and (include "geomq.runsHooks" .) $regions }}
{{- $account := print .Release.Name "-geomq-rollout" }}
{{- $hook := include "geomq.hook" (dict "events" "pre-upgrade,pre-rollback,post-upgrade,post-rollback" "weight" 2) }}
{{- $at := dict "root" $ "region" (first $regions) }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ $account }}, annotations: {{ $hook }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ $account }}, annotations: {{ $hook }}}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: {{ toJson $regions }}, verbs: [get, patch]}
  - {apiGroups: [""], resources: [pods], resourceNames: {{ toJson $pods }}, verbs: [get, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: {{ $account }}, annotations: {{ $hook }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $account }}}
subjects: [{kind: ServiceAccount, name: {{ $account }}, namespace: {{ .Release.Namespace | quote }}}]
{{- range $step, $events := dict "hold" "pre-upgrade,pre-rollback" "restart" "post-upgrade,post-rollback" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $.Release.Name }}-{{ $step }}
  annotations: {{ include "geomq.hook" (dict "events" $events "weight" 3) }}
spec:
  backoffLimit: 2
  template:
    metadata:
      labels: {{ include "geomq.jobLabels" (dict "root" $ "name" "rollout") }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $account }}
      {{- include "geomq.pod" $ | nindent 6 }}
      containers:
        - name: {{ $step }}
          {{- include "geomq.container" $ | nindent 10 }}
          args: {{ concat (list "kubernetes" $step) $regions (get $flags $step) | toJson }}
          {{- include "geomq.hookResources" $ | nindent 10 }}
      {{- if eq $step "restart" }}
          env:
            {{- include "geomq.configEnv" $ | nindent 12 }}
            - {name: GEOMQ_ADMIN, value: {{ join "," $nodes | quote }}}
            - {name: GEOMQ_NODE_CONFIG, value: /etc/geomq/{{ $at.region }}-1.yaml}
          volumeMounts:
            {{- include "geomq.configMounts" $at | nindent 12 }}
      volumes:
        {{- include "geomq.configVolumes" $at | nindent 8 }}
      {{- end }}
{{- end }}
{{- end }}

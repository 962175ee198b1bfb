{{- range $region, $here := .Values.run }}
{{- if and ($.Values.backup).enabled (not (has $region $.Values.witnesses)) }}
{{- $backup := $.Values.backup }}
{{- $nodes := list }}
{{- range $number := untilStep 1 (int $here.brokers | add1 | int) 1 }}
{{- $nodes = append $nodes (printf "%s://%s:8300" (include "geomq.scheme" $) (include "geomq.host" (dict "root" $ "region" $region "number" $number))) }}
{{- end }}
{{- /* A node accepts its name in the cluster only if it advertises that name, or has it in its certificate. */}}
{{- $nodes = include "geomq.adminURLs" (dict "root" $ "region" $region) | splitList "," | concat $nodes | uniq }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ trunc 45 $region }}-backup
  labels:
    {{- include "geomq.labels" (dict "root" $ "region" $region) | nindent 4 }}
spec:
  schedule: {{ $backup.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      # Without a deadline, a pod that stays pending would block all later backups.
      activeDeadlineSeconds: {{ $backup.deadlineSeconds | default 82800 | int }}
      template:
        metadata:
          labels: {{ include "geomq.jobLabels" (dict "root" $ "name" "backup") }}
        spec:
          restartPolicy: Never
          {{- include "geomq.pod" $ | nindent 10 }}
          {{- include "geomq.account" ($backup.serviceAccountName | default $.Values.serviceAccountName) | nindent 10 }}
          containers:
            - name: backup
              {{- include "geomq.container" $ | nindent 14 }}
              args: [backup, {{ $backup.address | quote }}, --region={{ $region }}, --keep={{ int $backup.keep }}]
              env:
                - {name: GEOMQ_ADMIN, value: {{ join "," $nodes | quote }}}
                {{- include "geomq.certificateEnv" $ | indent 16 }}
                {{- range $backup.extraEnv }}
                - {{ toJson . }}
                {{- end }}
              {{- with $backup.secret }}
              envFrom: [{secretRef: {name: {{ . | quote }}}}]
              {{- end }}
              resources: {{ $backup.resources | default dict | toJson }}
              volumeMounts:
                - {name: tmp, mountPath: /tmp}
                {{- if include "geomq.tls" $ }}
                - {name: certificate, mountPath: /etc/geomq, readOnly: true}
                {{- end }}
                {{- if $backup.claim }}
                - {name: backups, mountPath: /backups}
                {{- end }}
          volumes:
            - {name: tmp, emptyDir: {}}
            {{- if include "geomq.tls" $ }}
            - name: certificate
              projected:
                defaultMode: 0440
                sources:
                  {{- include "geomq.certificateSources" (dict "root" $ "own" (include "geomq.secret" $) "secret" $backup.certificateSecret) | nindent 18 }}
            {{- end }}
            {{- with $backup.claim }}
            - {name: backups, persistentVolumeClaim: {claimName: {{ . | quote }}}}
            {{- end }}
{{- end }}
{{- end }}

{{- range $region, $here := .Values.run }}
{{- if and ($.Values.backup).enabled (not (has $region $.Values.witnesses)) }}
{{- $backup := $.Values.backup }}
{{- $nodes := list }}
{{- range $number := untilStep 1 (int $here.brokers | add1 | int) 1 }}
{{- $nodes = append $nodes (printf "%s://%s:8300" (include "geomq.scheme" $) (include "geomq.host" (dict "root" $ "region" $region "number" $number))) }}
{{- end }}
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
      template:
        metadata:
          # The brokers' Services and disruption budget must not select this pod.
          labels: {app.kubernetes.io/name: geomq-backup, app.kubernetes.io/instance: {{ $.Release.Name | quote }}}
        spec:
          restartPolicy: Never
          {{- include "geomq.pod" $ | nindent 10 }}
          {{- with $backup.serviceAccountName }}
          serviceAccountName: {{ . | quote }}
          {{- end }}
          containers:
            - name: backup
              {{- include "geomq.container" $ | nindent 14 }}
              args: [backup, {{ $backup.address | quote }}, --region={{ $region }}, --keep={{ int $backup.keep }}]
              env:
                - {name: GEOMQ_ADMIN, value: {{ join "," $nodes | quote }}}
                {{- include "geomq.certificateEnv" $ | indent 16 }}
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
              secret:
                secretName: {{ default (include "geomq.secret" $) $.Values.certificate.secret | quote }}
                defaultMode: 0440
                items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
            {{- end }}
            {{- with $backup.claim }}
            - {name: backups, persistentVolumeClaim: {claimName: {{ . | quote }}}}
            {{- end }}
{{- end }}
{{- end }}

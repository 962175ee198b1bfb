{{- range $region, $here := .Values.run }}
{{- if $here.restore }}
{{- $at := dict "root" $ "region" $region }}
{{- $backup := $.Values.backup }}
{{- $numbers := untilStep 1 (int $here.brokers | add1 | int) 1 }}
{{- range $numbers }}
---
# The StatefulSet finds this claim by its name. It stays when the restore is removed from the release.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $region }}-{{ . }}
  labels:
    {{- include "geomq.labels" $at | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  {{- include "geomq.claim" $ | nindent 2 }}
{{- end }}
---
# One process restores all brokers, because they must agree on the placement of logs and streams.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $region }}-restore
  labels:
    {{- include "geomq.labels" $at | nindent 4 }}
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {{ include "geomq.jobLabels" (dict "root" $ "name" "restore") }}
    spec:
      restartPolicy: Never
      {{- include "geomq.pod" $ | nindent 6 }}
      {{- include "geomq.account" ($backup.serviceAccountName | default $.Values.serviceAccountName) | nindent 6 }}
      containers:
        - name: restore
          {{- include "geomq.container" $ | nindent 10 }}
          args:
            - restore
            - {{ $backup.address | quote }}
            {{- range $numbers }}
            - --config=/etc/geomq/{{ $region }}-{{ . }}.yaml
            - --data=/data-{{ . }}
            {{- end }}
            {{- toYaml $here.restore | nindent 12 }}
          env:
            {{- /* A name may appear only once, and backup.extraEnv takes precedence. */}}
            {{- $env := $backup.extraEnv | default list }}
            {{- $overridden := dict }}
            {{- range $env }}{{ $_ := set $overridden .name true }}{{ end }}
            {{- range reverse ($.Values.extraEnv | default list) }}
            {{- if not (hasKey $overridden .name) }}{{ $env = prepend $env . }}{{ end }}
            {{- end }}
            {{- include "geomq.configEnv" (dict "Values" (dict "extraEnv" $env)) | nindent 12 }}
          {{- with $backup.secret }}
          envFrom: [{secretRef: {name: {{ . | quote }}}}]
          {{- end }}
          resources: {{ toJson $.Values.resources }}
          volumeMounts:
            {{- include "geomq.configMounts" $at | nindent 12 }}
            - {name: restore-tmp, mountPath: /tmp}
            {{- range $numbers }}
            - {name: data-{{ . }}, mountPath: /data-{{ . }}}
            {{- end }}
            {{- if $backup.claim }}
            - {name: backups, mountPath: /backups}
            {{- end }}
      volumes:
        {{- include "geomq.configVolumes" $at | nindent 8 }}
        - {name: restore-tmp, emptyDir: {}}
        {{- range $numbers }}
        - {name: data-{{ . }}, persistentVolumeClaim: {claimName: data-{{ $region }}-{{ . }}}}
        {{- end }}
        {{- with $backup.claim }}
        - {name: backups, persistentVolumeClaim: {claimName: {{ . | quote }}}}
        {{- end }}
{{- end }}
{{- end }}

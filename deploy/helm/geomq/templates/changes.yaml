{{- /* Rejects unsafe changes to a region that is installed. lookup finds nothing in helm template. */}}
{{- $namespace := .Release.Namespace }}
{{- range $region, $here := .Values.run }}
{{- $set := lookup "apps/v1" "StatefulSet" $namespace $region }}
{{- $brokers := int $here.brokers }}
{{- $before := 0 }}
{{- range $file, $_ := (lookup "v1" "ConfigMap" $namespace $region).data }}
{{- if regexMatch `-\d+\.yaml$` $file }}{{ $before = add1 $before }}{{ end }}
{{- end }}
{{- $running := dig "spec" "replicas" $before $set | int }}

{{- if and $before (ne $before $brokers) }}
{{- $hasData := or $running (lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-1" $region)) }}
{{- $change := printf "run.%s.brokers cannot change from %d to %d" $region $before $brokers }}
{{- if and $hasData (or (eq $before 1) (eq $brokers 1)) }}
{{- fail (print $change ": a single broker and a cluster cannot use each other's volumes. See docs/kubernetes.md#growing-to-a-cluster") }}
{{- end }}
{{- if and $hasData (lt $brokers $before) (ne $running $brokers) }}
{{- fail (print $change ": evacuate, stop and remove one broker at a time first. See docs/kubernetes.md#removing-a-broker") }}
{{- end }}
{{- end }}

{{- if and (dig "spec" "updateStrategy" "rollingUpdate" "partition" 0 $set) (not (include "geomq.runsHooks" $)) }}
{{- fail (printf "the StatefulSet %s has a partition, so its pods would not be updated. See docs/kubernetes.md#if-an-upgrade-fails" $region) }}
{{- end }}

{{- $generation := dig "spec" "template" "metadata" "annotations" "geomq/generation" "" $set }}
{{- if and $set $running (include "geomq.replicas" $here | int) (ne $generation (include "geomq.generation" $)) }}
{{- with include "geomq.refusal" (dict "root" $ "region" $region) }}{{ fail . }}{{ end }}
{{- end }}

{{- range ($set.spec).volumeClaimTemplates }}
{{- $size := .spec.resources.requests.storage }}
{{- if ne (include "geomq.bytes" $size) (include "geomq.bytes" $.Values.storage.size) }}
{{- fail (printf "storage.size of %s is %s, and a StatefulSet cannot change it. Enlarge its claims, run kubectl delete statefulset %s --cascade=orphan, and upgrade again. See docs/kubernetes.md#larger-volumes" $region $size $region) }}
{{- end }}
{{- end }}

{{- if and $here.restore $running }}
{{- fail (printf "run.%s.restore needs a stopped region without volumes. See docs/kubernetes.md#restoring-a-region" $region) }}
{{- end }}
{{- if and $set (not $running) (include "geomq.replicas" $here | int) }}
{{- $job := lookup "batch/v1" "Job" $namespace (print $region "-restore") }}
{{- if and $job (not $job.status.succeeded) }}
{{- fail (printf "the job %s-restore has not succeeded: wait for it, or read its log and delete it" $region) }}
{{- end }}
{{- end }}
{{- end }}

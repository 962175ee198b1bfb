# Alerts for geomq. One Prometheus has to scrape the nodes of all regions (/metrics at their admin
# addresses), because a failed region cannot report its own failure, and the standalone gateways (at their
# metrics addresses). `runbook` links to the on-call procedure.
#
# If a target has a label `region` or `node`, Prometheus renames the metric's own label to exported_region or
# exported_node, unless the job has honor_labels. The rules use label_replace to undo that.
groups:
  - name: geomq
    rules:
      - alert: GeomqRegionAtRisk
        expr: >
          max by (origin) (min by (log, queue, origin) (geomq_link_lag_seconds{log!="GEOMQ"})
          unless on (log, queue, origin) geomq_confirm_rpo_zero == 1) > 30
          unless on (origin) label_replace(
          label_replace(geomq_region_state{state=~"suspect|down"}, "region", "$1", "exported_region", "(.+)") == 1,
          "origin", "$1", "region", "(.*)")
        for: 1m
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "No other region has the last {{ $value | humanizeDuration }} of {{ $labels.origin }}: these messages are at risk"
          runbook: docs/on-call.md#replication-lag
      - alert: GeomqRegionLost
        expr: >
          max by (region) (
          label_replace(geomq_region_state{state=~"suspect|down"}, "region", "$1", "exported_region", "(.+)")) == 1
        for: 30s
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.region }} is unreachable from the other regions"
          runbook: docs/on-call.md#a-region-is-down
      - alert: GeomqNoNodeAnswers
        expr: absent(geomq_build_info)
        for: 2m
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "Prometheus gets metrics from no geomq node, so no other alert can fire"
          runbook: docs/on-call.md#a-node-is-down
      - alert: GeomqNodeDown # a target is a node if it served geomq's metrics in the last week, whatever its job's name
        expr: up == 0 and on (job, instance) max_over_time(geomq_build_info[7d])
        for: 5m
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "Prometheus cannot scrape the node {{ $labels.instance }}"
          runbook: docs/on-call.md#a-node-is-down
      - alert: GeomqGatewayDown # a node's own gateway is covered by GeomqNodeDown
        expr: >
          up == 0 and on (job, instance) max_over_time(geomq_gateway_serves[7d])
          unless on (job, instance) max_over_time(geomq_build_info[7d])
        for: 2m
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "Prometheus cannot scrape the gateway {{ $labels.instance }}"
          runbook: docs/on-call.md#a-gateway-is-down
      - alert: GeomqGatewayHasNoBroker
        expr: max by (instance) (geomq_gateway_serves) == 0
        for: 2m
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "The gateway {{ $labels.instance }} has no broker that accepts clients"
          runbook: docs/on-call.md#a-gateway-is-down
      - alert: GeomqRegionDegraded # each failed region also counts as one problem, but has its own alert
        expr: >
          max by (instance) (geomq_troubles{kind="region"}) > 0
          unless max by (instance) (geomq_troubles{kind="region"}) <= sum by (instance) (geomq_region_state{state=~"suspect|down"})
        for: 5m
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} reports a missing broker or witness; see geomq status"
          runbook: docs/on-call.md#a-node-is-down
      - alert: GeomqMisconfigured
        expr: max by (instance, kind) (geomq_troubles{kind=~"configuration|certificate"}) > 0
        for: 5m
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} reports a problem with its {{ $labels.kind }}; see geomq status"
          runbook: docs/on-call.md#status-messages
      - alert: GeomqTaskFailing
        expr: max by (instance) (geomq_troubles{kind="task"}) > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "Background work at {{ $labels.instance }} keeps failing; see geomq status"
          runbook: docs/on-call.md#a-task-keeps-failing
      - alert: GeomqLogClosed
        expr: max by (instance) (geomq_troubles{kind="log"}) > 0
        for: 2m
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} logs at {{ $labels.instance }} do not accept messages; see geomq status"
          runbook: docs/on-call.md#log-recovery
      - alert: GeomqLogRefusing # a link that is too slow makes a log refuse intermittently
        expr: max by (log, origin) (max_over_time(geomq_confirm_refusing[1m])) == 1
        for: 90s
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.log }} refuses publishes in {{ $labels.origin }}, because too few regions confirm them"
          runbook: docs/on-call.md#a-log-refuses-publishes
      - alert: GeomqLogAsynchronous
        expr: max by (log, origin) (geomq_confirm_asynchronous) == 1
        for: 30s
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.log }} acknowledges messages in {{ $labels.origin }} without waiting for other regions"
          runbook: docs/on-call.md#a-log-is-asynchronous
      - alert: GeomqLinkHalted
        expr: >
          max by (log, queue, origin, region) (
          label_replace(geomq_link_halted, "region", "$1", "exported_region", "(.+)")) == 1
        for: 1m
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "Replication of {{ $labels.log }} from {{ $labels.origin }} to {{ $labels.region }} has halted and needs an operator"
          runbook: docs/on-call.md#causes-that-halt-a-link
      - alert: GeomqSlaveStopped # other halted links have their own metric
        expr: max by (instance) (geomq_troubles{kind="link"}) > 0 unless on (instance) geomq_link_halted == 1
        for: 1m
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has stopped replicating its master's logs and needs an operator; see geomq status"
          runbook: docs/operating.md#replacing-a-disk
      - alert: GeomqPossibleLoss # every node reports the losses of all regions
        expr: max(geomq_troubles{kind="loss"}) > 0
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "Acknowledged messages may have been lost; see geomq log losses"
          runbook: docs/on-call.md#messages-may-have-been-lost
      - alert: GeomqRetentionHeld
        expr: sum by (holder, name) (geomq_retention_held_entries) > 0
        for: 1h
        keep_firing_for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Retention waits for {{ $labels.holder }} {{ $labels.name }}; geomq status names the command that releases it"
          runbook: docs/on-call.md#retention-is-held
      - alert: GeomqDamage
        expr: >
          max by (log, queue, origin, region) (
          label_replace(geomq_log_damaged_offsets + geomq_log_lacking_offsets, "region", "$1", "exported_region", "(.+)")) > 0
        for: 10m
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.region }} has not repaired {{ $value }} messages of {{ $labels.log }} from {{ $labels.origin }} automatically"
          runbook: docs/on-call.md#corrupt-or-missing-messages
      - alert: GeomqMessagesLate
        expr: max by (log, origin) (geomq_later_late_seconds) > 60
        for: 1m
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "Delayed messages in {{ $labels.log }} of {{ $labels.origin }} are {{ $value | humanizeDuration }} late"
          runbook: docs/on-call.md#status-messages
      - alert: GeomqGroupStuck
        expr: max by (group, log) (geomq_group_stuck) == 1
        for: 1m
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "The group {{ $labels.group }} is stuck on {{ $labels.log }}; see geomq group show"
          runbook: docs/on-call.md#consumer-group-lag
      - alert: GeomqGroupLostMessages # every node of a region reports the same count
        expr: >
          sum by (group, log) (max by (group, log, queue, origin, region) (
          label_replace(geomq_group_expired_entries, "region", "$1", "exported_region", "(.+)"))) > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "Retention removed at least {{ $value }} messages of {{ $labels.log }} before the group {{ $labels.group }} acknowledged them"
          runbook: docs/on-call.md#consumer-group-lag
      - alert: GeomqDisk
        expr: >
          max by (region, node) (
          label_replace(label_replace(geomq_disk_state{state=~"low|full|failing"}, "region", "$1", "exported_region", "(.+)"),
          "node", "$1", "exported_node", "(.+)")) == 1
        for: 1m
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "The disk of {{ $labels.node }} in {{ $labels.region }} is nearly full or failing"
          runbook: docs/on-call.md#a-disk-is-full
      - alert: GeomqDiskStalled
        expr: >
          max by (region, node, directory) (
          label_replace(label_replace(geomq_disk_stalled, "region", "$1", "exported_region", "(.+)"),
          "node", "$1", "exported_node", "(.+)")) == 1
        keep_firing_for: 5m
        labels: {severity: page}
        annotations:
          summary: "The disk of {{ $labels.node }} in {{ $labels.region }} ({{ $labels.directory }}) does not complete writes"
          runbook: docs/on-call.md#a-disk-is-stalled
      - alert: GeomqCopyBehind
        expr: >
          max by (origin, region) (
          label_replace(geomq_link_lag_seconds{log!="GEOMQ"}, "region", "$1", "exported_region", "(.+)")
          unless on (log, queue, origin, region) label_replace(geomq_link_paused, "region", "$1", "exported_region", "(.+)") == 1) > 60
        for: 5m
        keep_firing_for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.region }} is {{ $value | humanizeDuration }} behind {{ $labels.origin }}"
          runbook: docs/on-call.md#replication-lag
      - alert: GeomqLagUnknown # an unknown lag is not zero
        expr: >
          max by (origin, region) (
          label_replace(geomq_link_up{log!="GEOMQ"}, "region", "$1", "exported_region", "(.+)")
          unless on (log, queue, origin, region) label_replace(geomq_link_lag_seconds, "region", "$1", "exported_region", "(.+)")) >= 0
        for: 5m
        keep_firing_for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The replication lag from {{ $labels.origin }} to {{ $labels.region }} is unknown"
          runbook: docs/on-call.md#replication-lag
      - alert: GeomqGroupIdle
        expr: max by (group) (geomq_group_left_entries) > 0 and max by (group) (geomq_group_members) == 0
        for: 10m
        keep_firing_for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The group {{ $labels.group }} has a backlog of {{ $value }} messages and no members"
          runbook: docs/on-call.md#consumer-group-lag
      - alert: GeomqGroupBacklogGrowing
        expr: max by (group) (geomq_group_lag_seconds) > 300 and sum by (group) (deriv(geomq_group_left_entries[15m])) > 0
        for: 15m
        keep_firing_for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The group {{ $labels.group }} is {{ $value | humanizeDuration }} behind, and its backlog is growing"
          runbook: docs/on-call.md#consumer-group-lag
          runbook_url: "{{ with $externalLabels.docs_url }}{{ . }}/on-call.md#consumer-group-lag{{ end }}"
      - alert: GeomqNewDeadLetters
        expr: sum by (group) (increase(geomq_group_dead_letters_total[15m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "The group {{ $labels.group }} has new dead letters"
          runbook: docs/on-call.md#dead-letters
          runbook_url: "{{ with $externalLabels.docs_url }}{{ . }}/on-call.md#dead-letters{{ end }}"
      - alert: GeomqBackupOverdue
        expr: >
          time() - max by (region) (
          label_replace(geomq_backup_timestamp_seconds, "region", "$1", "exported_region", "(.+)")) > 26 * 3600
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The last backup of {{ $labels.region }} is {{ $value | humanizeDuration }} old"
          runbook: docs/on-call.md#a-backup-is-overdue
          runbook_url: "{{ with $externalLabels.docs_url }}{{ . }}/on-call.md#a-backup-is-overdue{{ end }}"
      - alert: GeomqBackupMissing # the region holds logs, as it did 26 hours ago; a witness has only control logs
        expr: >
          count by (region) (label_replace(geomq_log_open{log!="GEOMQ"}, "region", "$1", "exported_region", "(.+)"))
          and on (region) label_replace(last_over_time(geomq_log_open{log!="GEOMQ"}[1h] offset 26h), "region", "$1", "exported_region", "(.+)")
          unless on (region) label_replace(last_over_time(geomq_backup_timestamp_seconds[1h]), "region", "$1", "exported_region", "(.+)")
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.region }} has run for more than a day and has never had a backup"
          runbook: docs/on-call.md#a-backup-is-overdue
          runbook_url: "{{ with $externalLabels.docs_url }}{{ . }}/on-call.md#a-backup-is-overdue{{ end }}"
      - alert: GeomqCertificateExpires
        expr: >
          label_replace(label_replace(geomq_certificate_expiration_timestamp_seconds, "region", "$1", "exported_region", "(.+)"),
          "node", "$1", "exported_node", "(.+)") - time() < 30 * 86400
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "The certificate of {{ $labels.node }} in {{ $labels.region }} expires in {{ $value | humanizeDuration }}"
          runbook: docs/security.md#renewing-a-certificate

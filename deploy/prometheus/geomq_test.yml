# promtool test rules geomq_test.yml
rule_files: [geomq.yml]
evaluation_interval: 30s
tests:
  - name: one region falls behind, the other has all
    interval: 30s
    input_series:
      - series: geomq_link_lag_seconds{log="ORDERS",queue="0",origin="us-east",region="eu-west"}
        values: 0.5x40
      - series: geomq_link_lag_seconds{log="ORDERS",queue="0",origin="us-east",region="ap-south"}
        values: 0+30x40
    alert_rule_test:
      - {eval_time: 15m, alertname: GeomqRegionAtRisk}
      - eval_time: 15m
        alertname: GeomqCopyBehind
        exp_alerts:
          - exp_labels: {severity: ticket, origin: us-east, region: ap-south}
            exp_annotations: {summary: ap-south is 15m 0s behind us-east, runbook: "docs/on-call.md#replication-lag"}
  - name: nobody has the end of one log of two
    interval: 30s
    input_series:
      - series: geomq_link_lag_seconds{log="ORDERS",queue="0",origin="us-east",region="eu-west"}
        values: 0.5x40
      - series: geomq_link_lag_seconds{log="AUDIT",queue="0",origin="us-east",region="eu-west"}
        values: 90x40
      - series: geomq_link_lag_seconds{log="AUDIT",queue="0",origin="us-east",region="ap-south"}
        values: 120x40
    alert_rule_test:
      - eval_time: 5m
        alertname: GeomqRegionAtRisk
        exp_alerts:
          - exp_labels: {severity: page, origin: us-east}
            exp_annotations: {summary: "No other region has the last 1m 30s of us-east: these messages are at risk", runbook: "docs/on-call.md#replication-lag"}
  - name: a slave has stopped, and a link into another region
    interval: 30s
    input_series:
      - {series: 'geomq_troubles{kind="link",instance="slave"}', values: 1x40}
      - {series: 'geomq_troubles{kind="link",instance="replica"}', values: 1x40}
      - {series: 'geomq_link_halted{log="ORDERS",queue="0",origin="us-east",region="eu-west",instance="slave"}', values: 0x40}
      - {series: 'geomq_link_halted{log="ORDERS",queue="0",origin="us-east",region="eu-west",instance="replica"}', values: 1x40}
    alert_rule_test:
      - eval_time: 5m
        alertname: GeomqSlaveStopped
        exp_alerts:
          - exp_labels: {severity: page, instance: slave}
            exp_annotations: {summary: slave has stopped replicating its master's logs and needs an operator; see geomq status, runbook: "docs/operating.md#replacing-a-disk"}
  - name: a region is gone, a link has never reached its origin, a log is closed, a group has no members
    interval: 30s
    input_series:
      - {series: 'geomq_region_state{region="us-east",state="down",instance="a"}', values: 1x40}
      - {series: 'geomq_region_state{region="us-east",state="up",instance="a"}', values: 0x40}
      - {series: 'geomq_link_up{log="ORDERS",queue="0",origin="us-east",region="eu-west"}', values: 0x40}
      - {series: 'geomq_troubles{kind="log",instance="a"}', values: 2x40}
      - {series: 'geomq_troubles{kind="log",instance="b"}', values: 0x40}
      - {series: 'geomq_group_left_entries{group="BILLING",log="ORDERS",queue="0",origin="us-east",region="us-east"}', values: 7x40}
      - {series: 'geomq_group_members{group="BILLING",log="ORDERS",queue="0",origin="us-east",region="us-east"}', values: 0x40}
    alert_rule_test:
      - eval_time: 15m
        alertname: GeomqRegionLost
        exp_alerts:
          - exp_labels: {severity: page, region: us-east}
            exp_annotations: {summary: us-east is unreachable from the other regions, runbook: "docs/on-call.md#a-region-is-down"}
      - eval_time: 15m
        alertname: GeomqLagUnknown
        exp_alerts:
          - exp_labels: {severity: ticket, origin: us-east, region: eu-west}
            exp_annotations: {summary: The replication lag from us-east to eu-west is unknown, runbook: "docs/on-call.md#replication-lag"}
      - eval_time: 15m
        alertname: GeomqLogClosed
        exp_alerts:
          - exp_labels: {severity: page, instance: a}
            exp_annotations: {summary: 2 logs at a do not accept messages; see geomq status, runbook: "docs/on-call.md#log-recovery"}
      - eval_time: 15m
        alertname: GeomqGroupIdle
        exp_alerts:
          - exp_labels: {severity: ticket, group: BILLING}
            exp_annotations: {summary: The group BILLING has a backlog of 7 messages and no members, runbook: "docs/on-call.md#consumer-group-lag"}
  - name: one group is stuck, and retention overtakes another
    interval: 30s
    input_series:
      - {series: 'geomq_group_stuck{group="BILLING",log="ORDERS",queue="0",origin="us-east",region="us-east"}', values: 1x40}
      - {series: 'geomq_group_stuck{group="AUDIT",log="ORDERS",queue="0",origin="us-east",region="us-east"}', values: 0x40}
      - {series: 'geomq_group_expired_entries{group="BILLING",log="ORDERS",queue="0",origin="us-east",region="us-east"}', values: 0x40}
      - {series: 'geomq_group_expired_entries{group="AUDIT",log="ORDERS",queue="0",origin="us-east",region="us-east"}', values: 7x40}
      - {series: 'geomq_group_expired_entries{group="AUDIT",log="ORDERS",queue="1",origin="us-east",region="us-east"}', values: 2x40}
    alert_rule_test:
      - {eval_time: 30s, alertname: GeomqGroupStuck}
      - eval_time: 5m
        alertname: GeomqGroupStuck
        exp_alerts:
          - exp_labels: {severity: page, group: BILLING, log: ORDERS}
            exp_annotations: {summary: The group BILLING is stuck on ORDERS; see geomq group show, runbook: "docs/on-call.md#consumer-group-lag"}
      - eval_time: 5m
        alertname: GeomqGroupLostMessages
        exp_alerts:
          - exp_labels: {severity: page, group: AUDIT, log: ORDERS}
            exp_annotations: {summary: Retention removed at least 9 messages of ORDERS before the group AUDIT acknowledged them, runbook: "docs/on-call.md#consumer-group-lag"}
  - name: messages that waited are not sent
    interval: 30s
    input_series:
      - {series: 'geomq_later_late_seconds{log="ORDERS-LATER",queue="0",origin="us-east",region="eu-west"}', values: 0+30x40}
      - {series: 'geomq_later_late_seconds{log="ORDERS-LATER",queue="0",origin="us-east",region="us-east"}', values: 0x40}
      - {series: 'geomq_later_late_seconds{log="ORDERS-LATER",queue="0",origin="eu-west",region="eu-west"}', values: 3x40}
    alert_rule_test:
      - {eval_time: 2m, alertname: GeomqMessagesLate}
      - eval_time: 5m
        alertname: GeomqMessagesLate
        exp_alerts:
          - exp_labels: {severity: page, log: ORDERS-LATER, origin: us-east}
            exp_annotations: {summary: Delayed messages in ORDERS-LATER of us-east are 5m 0s late, runbook: "docs/on-call.md#status-messages"}
  - name: a broker dies and stays dead, another restarts, and a target of another program is down
    interval: 30s
    input_series:
      - {series: 'up{job="mq",instance="dead"}', values: 1 1 0x300}
      - {series: 'geomq_build_info{job="mq",instance="dead"}', values: 1 1 stale}
      - {series: 'up{job="mq",instance="restarted"}', values: 1 1 0 0 1x300}
      - {series: 'geomq_build_info{job="mq",instance="restarted"}', values: 1 1 stale _ 1x300}
      - {series: 'geomq_troubles{kind="region",instance="restarted"}', values: 0 0 stale _ 1x300}
      - {series: 'up{job="web",instance="other"}', values: 0x300}
    alert_rule_test:
      - {eval_time: 2m, alertname: GeomqNodeDown}
      - {eval_time: 2h, alertname: GeomqNoNodeAnswers}
      - eval_time: 2h
        alertname: GeomqNodeDown
        exp_alerts:
          - exp_labels: {severity: page, job: mq, instance: dead}
            exp_annotations: {summary: Prometheus cannot scrape the node dead, runbook: "docs/on-call.md#a-node-is-down"}
      - eval_time: 2h
        alertname: GeomqRegionDegraded
        exp_alerts:
          - exp_labels: {severity: page, instance: restarted}
            exp_annotations: {summary: "restarted reports a missing broker or witness; see geomq status", runbook: "docs/on-call.md#a-node-is-down"}
  - name: all nodes die, and service discovery removes their targets
    interval: 30s
    input_series:
      - {series: 'geomq_build_info{instance="a"}', values: 1 1 stale}
    alert_rule_test:
      - eval_time: 10m
        alertname: GeomqNoNodeAnswers
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations: {summary: "Prometheus gets metrics from no geomq node, so no other alert can fire", runbook: "docs/on-call.md#a-node-is-down"}
  - name: a lost region pages once, and does not hide a dead broker
    interval: 30s
    input_series:
      - {series: 'geomq_region_state{region="us-east",state="down",instance="a"}', values: 1x40}
      - {series: 'geomq_region_state{region="us-east",state="down",instance="b"}', values: 1x40}
      - {series: 'geomq_troubles{kind="region",instance="a"}', values: 1x40}
      - {series: 'geomq_troubles{kind="region",instance="b"}', values: 2x40}
    alert_rule_test:
      - eval_time: 15m
        alertname: GeomqRegionDegraded
        exp_alerts:
          - exp_labels: {severity: page, instance: b}
            exp_annotations: {summary: "b reports a missing broker or witness; see geomq status", runbook: "docs/on-call.md#a-node-is-down"}
  - name: nodes differ in their configuration, and a certificate is unusable
    interval: 30s
    input_series:
      - {series: 'geomq_troubles{kind="configuration",instance="a"}', values: 1x40}
      - {series: 'geomq_troubles{kind="certificate",instance="a"}', values: 0x40}
      - {series: 'geomq_troubles{kind="certificate",instance="b"}', values: 1x40}
    alert_rule_test:
      - eval_time: 15m
        alertname: GeomqMisconfigured
        exp_alerts:
          - exp_labels: {severity: page, instance: a, kind: configuration}
            exp_annotations: {summary: a reports a problem with its configuration; see geomq status, runbook: "docs/on-call.md#status-messages"}
          - exp_labels: {severity: page, instance: b, kind: certificate}
            exp_annotations: {summary: b reports a problem with its certificate; see geomq status, runbook: "docs/on-call.md#status-messages"}
  - name: one group falls behind and fails, another catches up, and backups stop
    interval: 1m
    external_labels: {docs_url: "https://example.com/docs"}
    input_series:
      - {series: 'geomq_group_left_entries{group="BILLING"}', values: 100+10x40}
      - {series: 'geomq_group_lag_seconds{group="BILLING"}', values: 600x40}
      - {series: 'geomq_group_left_entries{group="AUDIT"}', values: 1000-10x40}
      - {series: 'geomq_group_lag_seconds{group="AUDIT"}', values: 600x40}
      - {series: 'geomq_group_dead_letters_total{group="BILLING"}', values: 0x20 1x20}
      - {series: 'geomq_group_dead_letters_total{group="AUDIT"}', values: 3x40}
      - {series: 'geomq_backup_timestamp_seconds{region="us-east"}', values: -95400x40}
      - {series: 'geomq_backup_timestamp_seconds{region="eu-west"}', values: 0x40}
    alert_rule_test:
      - {eval_time: 10m, alertname: GeomqNewDeadLetters}
      - eval_time: 30m
        alertname: GeomqGroupBacklogGrowing
        exp_alerts:
          - exp_labels: {severity: ticket, group: BILLING}
            exp_annotations: {summary: "The group BILLING is 10m 0s behind, and its backlog is growing", runbook: "docs/on-call.md#consumer-group-lag", runbook_url: "https://example.com/docs/on-call.md#consumer-group-lag"}
      - eval_time: 30m
        alertname: GeomqNewDeadLetters
        exp_alerts:
          - exp_labels: {severity: ticket, group: BILLING}
            exp_annotations: {summary: "The group BILLING has new dead letters", runbook: "docs/on-call.md#dead-letters", runbook_url: "https://example.com/docs/on-call.md#dead-letters"}
      - eval_time: 30m
        alertname: GeomqBackupOverdue
        exp_alerts:
          - exp_labels: {severity: ticket, region: us-east}
            exp_annotations: {summary: "The last backup of us-east is 1d 3h 0m 0s old", runbook: "docs/on-call.md#a-backup-is-overdue", runbook_url: "https://example.com/docs/on-call.md#a-backup-is-overdue"}
  - name: a disk stalls
    interval: 30s
    input_series:
      - {series: 'geomq_disk_stalled{region="eu-west",node="eu-west-1",directory="/var/lib/geomq"}', values: 0x3 1x4}
    alert_rule_test:
      - {eval_time: 1m, alertname: GeomqDiskStalled}
      - eval_time: 3m
        alertname: GeomqDiskStalled
        exp_alerts:
          - exp_labels: {severity: page, region: eu-west, node: eu-west-1, directory: /var/lib/geomq}
            exp_annotations: {summary: "The disk of eu-west-1 in eu-west (/var/lib/geomq) does not complete writes", runbook: "docs/on-call.md#a-disk-is-stalled"}
  - name: a log with RPO 0 lags and refuses intermittently, another refuses once
    interval: 30s
    input_series:
      - {series: 'geomq_link_lag_seconds{log="ORDERS",queue="0",origin="us-east",region="eu-west"}', values: 90x10}
      - {series: 'geomq_confirm_rpo_zero{log="ORDERS",queue="0",origin="us-east",region="us-east"}', values: 1x10}
      - {series: 'geomq_confirm_refusing{log="ORDERS",queue="0",origin="us-east",region="us-east"}', values: 1 0 1 0 1 0 1 0 1 0 1}
      - {series: 'geomq_confirm_refusing{log="AUDIT",queue="0",origin="us-east",region="us-east"}', values: 0 0 1 0x7}
    alert_rule_test:
      - {eval_time: 5m, alertname: GeomqRegionAtRisk}
      - eval_time: 5m
        alertname: GeomqLogRefusing
        exp_alerts:
          - exp_labels: {severity: page, log: ORDERS, origin: us-east}
            exp_annotations: {summary: "ORDERS refuses publishes in us-east, because too few regions confirm them", runbook: "docs/on-call.md#a-log-refuses-publishes"}
  - name: one queue of a log is asynchronous and lags
    interval: 30s
    input_series:
      - {series: 'geomq_link_lag_seconds{log="ORDERS",queue="1",origin="us-east",region="eu-west"}', values: 90x10}
      - {series: 'geomq_confirm_rpo_zero{log="ORDERS",queue="0",origin="us-east",region="us-east"}', values: 1x10}
      - {series: 'geomq_confirm_rpo_zero{log="ORDERS",queue="1",origin="us-east",region="us-east"}', values: 0x10}
      - {series: 'geomq_confirm_asynchronous{log="ORDERS",queue="0",origin="us-east",region="us-east"}', values: 0x10}
      - {series: 'geomq_confirm_asynchronous{log="ORDERS",queue="1",origin="us-east",region="us-east"}', values: 1x10}
    alert_rule_test:
      - eval_time: 5m
        alertname: GeomqLogAsynchronous
        exp_alerts:
          - exp_labels: {severity: page, log: ORDERS, origin: us-east}
            exp_annotations: {summary: "ORDERS acknowledges messages in us-east without waiting for other regions", runbook: "docs/on-call.md#a-log-is-asynchronous"}
      - eval_time: 5m
        alertname: GeomqRegionAtRisk
        exp_alerts:
          - exp_labels: {severity: page, origin: us-east}
            exp_annotations: {summary: "No other region has the last 1m 30s of us-east: these messages are at risk", runbook: "docs/on-call.md#replication-lag"}
  - name: a task keeps failing
    interval: 30s
    input_series:
      - {series: 'geomq_troubles{kind="task",instance="a"}', values: 1x10}
      - {series: 'geomq_troubles{kind="task",instance="b"}', values: 0 1 0x8}
    alert_rule_test:
      - eval_time: 2m
        alertname: GeomqTaskFailing
        exp_alerts:
          - exp_labels: {severity: page, instance: a}
            exp_annotations:
              summary: "Background work at a keeps failing; see geomq status"
              runbook: "docs/on-call.md#a-task-keeps-failing"
  - name: targets have the labels region and node
    interval: 30s
    input_series:
      - {series: 'geomq_region_state{state="down",exported_region="us-east",region="us-east-2",node="worker"}', values: 1x40}
      - {series: 'geomq_link_lag_seconds{log="ORDERS",queue="0",origin="us-east",exported_region="eu-west",region="us-east-2",node="worker"}', values: 90x40}
      - {series: 'geomq_link_lag_seconds{log="ORDERS",queue="0",origin="us-east",exported_region="ap-south",region="us-east-2",node="worker"}', values: 90x40}
      - {series: 'geomq_link_paused{log="ORDERS",queue="0",origin="us-east",exported_region="ap-south",region="us-east-2",node="worker"}', values: 1x40}
      - {series: 'geomq_link_up{log="ORDERS",queue="0",origin="us-east",exported_region="tokyo",region="us-east-2",node="worker"}', values: 0x40}
      - {series: 'geomq_disk_state{state="full",exported_region="eu-west",exported_node="eu-west-1",region="us-east-2",node="worker"}', values: 1x40}
    alert_rule_test:
      - {eval_time: 15m, alertname: GeomqRegionAtRisk}
      - eval_time: 15m
        alertname: GeomqRegionLost
        exp_alerts:
          - exp_labels: {severity: page, region: us-east}
            exp_annotations: {summary: "us-east is unreachable from the other regions", runbook: "docs/on-call.md#a-region-is-down"}
      - eval_time: 15m
        alertname: GeomqCopyBehind
        exp_alerts:
          - exp_labels: {severity: ticket, origin: us-east, region: eu-west}
            exp_annotations: {summary: "eu-west is 1m 30s behind us-east", runbook: "docs/on-call.md#replication-lag"}
      - eval_time: 15m
        alertname: GeomqLagUnknown
        exp_alerts:
          - exp_labels: {severity: ticket, origin: us-east, region: tokyo}
            exp_annotations: {summary: "The replication lag from us-east to tokyo is unknown", runbook: "docs/on-call.md#replication-lag"}
      - eval_time: 15m
        alertname: GeomqDisk
        exp_alerts:
          - exp_labels: {severity: page, region: eu-west, node: eu-west-1}
            exp_annotations: {summary: "The disk of eu-west-1 in eu-west is nearly full or failing", runbook: "docs/on-call.md#a-disk-is-full"}
  - name: us-east never had a backup, eu-west had one, ap-south is new, tokyo is down, and office is a witness
    interval: 1m
    external_labels: {docs_url: "https://example.com/docs"}
    input_series:
      - {series: 'geomq_log_open{log="ORDERS",origin="us-east",region="target",exported_region="us-east"}', values: 1x1700}
      - {series: 'geomq_log_open{log="ORDERS",origin="us-east",region="eu-west"}', values: 1x1700}
      - {series: 'geomq_backup_timestamp_seconds{region="target",exported_region="eu-west"}', values: _x600 36000x1100}
      - {series: 'geomq_log_open{log="ORDERS",origin="us-east",region="ap-south"}', values: _x600 1x1100}
      - {series: 'geomq_log_open{log="ORDERS",origin="us-east",region="tokyo"}', values: 1x100 stale}
      - {series: 'geomq_log_open{log="GEOMQ",origin="office",region="office"}', values: 1x1700}
    alert_rule_test:
      - {eval_time: 25h, alertname: GeomqBackupMissing}
      - eval_time: 27h
        alertname: GeomqBackupMissing
        exp_alerts:
          - exp_labels: {severity: ticket, region: us-east}
            exp_annotations: {summary: us-east has run for more than a day and has never had a backup, runbook: "docs/on-call.md#a-backup-is-overdue", runbook_url: "https://example.com/docs/on-call.md#a-backup-is-overdue"}
  - name: a standalone gateway dies, another has no broker, and a node with a gateway dies
    interval: 30s
    input_series:
      - {series: 'up{job="gateways",instance="ga1"}', values: 1x4 0x30}
      - {series: 'geomq_gateway_serves{job="gateways",instance="ga1"}', values: 1x4 stale}
      - {series: 'up{job="gateways",instance="ga2"}', values: 1x35}
      - {series: 'geomq_gateway_serves{job="gateways",instance="ga2"}', values: 1x4 0x30}
      - {series: 'up{job="gateways",instance="ga3"}', values: 1x35}
      - {series: 'geomq_gateway_serves{job="gateways",instance="ga3"}', values: 1x35}
      - {series: 'up{job="nodes",instance="a1"}', values: 1x4 0x30}
      - {series: 'geomq_gateway_serves{job="nodes",instance="a1"}', values: 1x4 stale}
      - {series: 'geomq_build_info{job="nodes",instance="a1"}', values: 1x4 stale}
      - {series: 'up{job="other",instance="db"}', values: 0x35}
    alert_rule_test:
      - {eval_time: 3m, alertname: GeomqGatewayDown}
      - {eval_time: 3m, alertname: GeomqGatewayHasNoBroker}
      - eval_time: 15m
        alertname: GeomqGatewayDown
        exp_alerts:
          - exp_labels: {severity: page, job: gateways, instance: ga1}
            exp_annotations: {summary: Prometheus cannot scrape the gateway ga1, runbook: "docs/on-call.md#a-gateway-is-down"}
      - eval_time: 15m
        alertname: GeomqGatewayHasNoBroker
        exp_alerts:
          - exp_labels: {severity: page, instance: ga2}
            exp_annotations: {summary: The gateway ga2 has no broker that accepts clients, runbook: "docs/on-call.md#a-gateway-is-down"}
  - name: an abandoned group holds a log until it is deleted
    interval: 1m
    input_series:
      - {series: 'geomq_retention_held_entries{holder="group",name="billing",stream="A@us-east",instance="a"}', values: 10+10x70 stale}
    alert_rule_test:
      - {eval_time: 50m, alertname: GeomqRetentionHeld}
      - eval_time: 65m
        alertname: GeomqRetentionHeld
        exp_alerts:
          - exp_labels: {severity: ticket, holder: group, name: billing}
            exp_annotations: {summary: Retention waits for group billing; geomq status names the command that releases it, runbook: "docs/on-call.md#retention-is-held"}
      - {eval_time: 85m, alertname: GeomqRetentionHeld}
  - name: two nodes report a possible loss, one restarts, and an operator accepts it
    interval: 1m
    input_series:
      - {series: 'geomq_troubles{kind="loss",instance="a"}', values: 0x4 1x4 stale _ 1x18 0x10}
      - {series: 'geomq_troubles{kind="loss",instance="b"}', values: 0x4 1x25 0x10}
    alert_rule_test:
      - {eval_time: 3m, alertname: GeomqPossibleLoss}
      - eval_time: 25m
        alertname: GeomqPossibleLoss
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations: {summary: Acknowledged messages may have been lost; see geomq log losses, runbook: "docs/on-call.md#messages-may-have-been-lost"}
      - {eval_time: 40m, alertname: GeomqPossibleLoss}

# Prometheus alert rules for `corotui serve-metrics`. Add this file to rule_files in prometheus.yml.
# Name the scrape job "corotui", or change that name below. One copy of the rules serves all clusters.
# Run the command of an alert in the cluster's directory.
groups:
  - name: corotui-services
    rules:
      # The second term keeps the alert firing for 10 minutes if the state becomes unreadable or the exporter restarts.
      - alert: ClusterServiceDown
        expr: |
          {__name__=~"ha_cluster_(pacemaker|proxmox)_service_state", state=~"down|unknown"} == 1
          or
          last_over_time({__name__=~"ha_cluster_(pacemaker|proxmox)_service_state", state=~"down|unknown"}[10m]) == 1
            unless on (job, instance) ha_cluster_monitor_readable{source=~"pacemaker|proxmox-ha"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Service {{ $labels.service }} of cluster {{ $labels.cluster }} {{ if eq $labels.state "down" }}is{{ else }}may be{{ end }} down.'
          description: The service is enabled, but the cluster has not recovered it. The doctor shows what blocks it.
          command: corotui doctor

      - alert: ClusterPacemakerStopped
        expr: ha_cluster_pacemaker_running == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Pacemaker is stopped on all nodes of cluster {{ $labels.cluster }}.
          description: The services are down, or are running without failover.
          command: corotui doctor

      - alert: ClusterNoSuccessor
        expr: ha_cluster_pacemaker_service_lacks_successor == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: No node could take over service {{ $labels.service }} of cluster {{ $labels.cluster }}.
          description: The service works, but stays down if its node fails. Do not restart that node.
          command: corotui doctor

      - alert: ClusterWritesBlocked
        expr: ha_cluster_health_reasons{kind="writes-blocked"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Writes hang in cluster {{ $labels.cluster }}.
          description: A primary is waiting for a synchronous standby.
          command: corotui doctor

      - alert: ClusterProbeFailed
        expr: ha_cluster_health_reasons{kind="probe-failed"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A service of cluster {{ $labels.cluster }} does not answer.
          description: Pacemaker has started the service, but the exporter cannot connect to its probe.
          command: corotui doctor

      # A check that fails makes its service "down", which raises ClusterServiceDown.
      - alert: ClusterCheckNotRunning
        expr: ha_cluster_pacemaker_service_check{outcome=~"not-run|not-approved"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The check of service {{ $labels.service }} of cluster {{ $labels.cluster }} does not run.
          description: The check cannot run on its node, or the exporter's user has not approved it.
          command: corotui status

      - alert: ClusterReplicationBroken
        expr: max without (state) (ha_cluster_replica_state{state=~"behind|disconnected|diverged|unknown"}) == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Resource {{ $labels.resource }} of cluster {{ $labels.cluster }} is not in sync on {{ $labels.node }}.
          description: The instance is behind, disconnected, diverged or not responding. A failover to it can lose data.
          command: corotui doctor

      - alert: ClusterReplicationSlow
        expr: max without (state) (ha_cluster_replica_state{state="catching-up"}) == 1
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: Resource {{ $labels.resource }} of cluster {{ $labels.cluster }} is still catching up on {{ $labels.node }}.
          description: The instance cannot take over yet. Check that its lag is falling.
          command: corotui status

  - name: corotui-nodes
    rules:
      - alert: ClusterQuorumLost
        expr: |
          last_over_time(ha_cluster_corosync_has_quorum[10m]) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Cluster {{ $labels.cluster }} has no quorum.
          description: Services stop or freeze without quorum. Do not force quorum unless the missing nodes are off.
          command: corotui doctor

      - alert: ClusterQuorumAtRisk
        expr: |
          ha_cluster_corosync_critical_nodes > 0
          and ignoring (type) ha_cluster_corosync_nodes{type="expected"} > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.cluster }} can lose quorum if one more node fails.
          description: Do not stop or restart a node. Bring back the missing nodes or the quorum device.
          command: corotui doctor

      - alert: ClusterNodeMissing
        expr: ha_cluster_corosync_member == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} is not a member of cluster {{ $labels.cluster }}.
          description: The other nodes have quorum.
          command: corotui doctor

      - alert: ClusterLinkDown
        expr: ha_cluster_corosync_link_paths_down > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Link {{ $labels.link }} of cluster {{ $labels.cluster }} is down between some nodes.
          description: The nodes are still members. If their other links fail too, the cluster splits.
          command: corotui doctor

      - alert: ClusterUnstable
        expr: ha_cluster_corosync_unstable == 1
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.cluster }} was unstable in the last hour.
          description: The token or quorum was lost, or a link kept failing. A longer interruption gets a node fenced.
          command: corotui why

      # The time of the event decides, so an old fencing does not fire again after a restart of the exporter.
      - alert: ClusterNodeFenced
        expr: time() - max_over_time(ha_cluster_corosync_last_event_timestamp_seconds{kind="node-fenced"}[15m]) < 900
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} of cluster {{ $labels.cluster }} was fenced.
          description: The cluster or a watchdog reset the node in the last 15 minutes. Find out why, or it may happen again.
          command: corotui why

      - alert: ClusterFencingFailed
        expr: time() - max_over_time(ha_cluster_corosync_last_event_timestamp_seconds{kind="fencing-failed"}[15m]) < 900
        labels:
          severity: critical
        annotations:
          summary: Cluster {{ $labels.cluster }} failed to fence node {{ $labels.node }}.
          description: The services of that node are not recovered until it is fenced.
          command: corotui doctor

  - name: corotui-monitoring
    rules:
      - alert: ClusterExporterBlind
        expr: ha_cluster_monitor_readable{source="corosync"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: The state of cluster {{ $labels.cluster }} is unknown, because too few nodes respond.
          description: The nodes are down, or the exporter cannot query them over SSH. Other alerts cannot fire.
          command: corotui status

      - alert: ClusterServicesUnreadable
        expr: |
          ha_cluster_monitor_readable{source=~"pacemaker|proxmox-ha"} == 0
          unless ignoring (source) ha_cluster_monitor_readable{source="corosync"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: The services of cluster {{ $labels.cluster }} are not monitored, because {{ $labels.source }} cannot be queried.
          description: The resource manager hangs, has no leader, or denies access. Services may be down.
          command: corotui status

      - alert: ClusterLogsUnreadable
        expr: |
          ha_cluster_monitor_readable{source="logs"} == 0
          unless ignoring (source) ha_cluster_monitor_readable{source="corosync"} == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Fencing in cluster {{ $labels.cluster }} is not monitored, because the logs cannot be read.
          description: The exporter's login needs sudo, or membership in the group systemd-journal.
          command: corotui why

      # The first term works with any job name. The second finds a target that has sent no metrics for a day.
      - alert: ClusterExporterDown
        expr: |
          (max_over_time(ha_cluster_corosync_healthy[1d]) and on (job, instance) up
            unless on (job, instance) ha_cluster_corosync_healthy)
          or
          (up{job="corotui"} unless on (job, instance) max_over_time(ha_cluster_corosync_healthy[1d]))
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: The exporter {{ $labels.instance }}{{ with $labels.cluster }} of cluster {{ . }}{{ end }} sends no metrics.
          description: The cluster is not monitored. Check the cluster, and then restart `corotui serve-metrics`.
          command: corotui status

      # The first term finds a cluster whose target was removed in the last day. The second finds a missing scrape job.
      - alert: ClusterExporterAbsent
        expr: |
          (max by (cluster) (max_over_time(ha_cluster_corosync_healthy[1d]))
            unless on (cluster) (max_over_time(ha_cluster_corosync_healthy[1d]) and on (job, instance) up))
          or
          (absent_over_time(ha_cluster_corosync_healthy[1d]) unless on () up{job="corotui"})
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Prometheus has no target for {{ with $labels.cluster }}cluster {{ . }}{{ else }}any corotui exporter{{ end }}.
          description: The cluster is not monitored. Check the cluster, and then scrape_configs in prometheus.yml.
          command: corotui status

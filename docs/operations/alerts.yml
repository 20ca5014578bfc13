# Alerting rules for nodes that serve health metrics. README.md explains each alert and what to do.
# They use the job names `health` and `health-ready` of prometheus.yml. If you rename the jobs there, rename them here.

groups:
  - name: health-node
    rules:
      - alert: HealthNodeDown
        expr: up{job="health"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is down: Prometheus cannot scrape it"
          description: "The targets page of Prometheus shows the error. If /live does not answer on the machine itself either, read the log of the node and restart it."

      # Without a target there is no series `up`, and HealthNodeDown cannot fire.
      - alert: HealthScrapeAbsent
        expr: absent(up{job="health"})
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus has no target in the job `health`"
          description: "No alert on a node can fire. Check the scrape configuration and the service discovery of Prometheus."

      - alert: HealthMetricsAbsent
        expr: up{job="health"} == 1 unless on (instance) health_node_info
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} exports no health metrics"
          description: "It answers scrapes, but without `health_node_info`. Check the port and the path of the target. If the application serves /metrics itself, register HealthCollector there."

      - alert: HealthNodeNotReady
        expr: health_probe_passing{probe="ready"} == 0 unless on (instance) (health_node_status{status="stopping"} == 1 or health_readiness_override{kind="maintenance"} == 1)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not ready and gets no traffic"
          description: "It is not shutting down. /health on the node lists the failing checks: repair what they check. A restart does not help."

      - alert: HealthNodeLongMaintenance
        expr: health_readiness_override{kind="maintenance"} == 1
        for: 4h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has been in maintenance for 4 h"
          description: "It gets no traffic. /ready on the node shows the reason. If the work is done, end the maintenance or remove the maintenance file."

      - alert: HealthNodeUnhealthy
        expr: health_node_status{status="unhealthy"} == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is unhealthy"
          description: "A critical check fails or has no current result. /health on the node names it: repair what it checks."

      - alert: HealthNodeDegraded
        expr: health_node_status{status="degraded"} == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is degraded"
          description: "It still serves requests. /health on the node lists the checks that are failing or near their limit."

      - alert: HealthNodeSlowStart
        expr: health_node_status{status="starting"} == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is still starting after 10 min"
          description: "A startup check fails, or a critical check has no result yet. /health on the node names it."

      - alert: HealthNodeRestarts
        expr: changes(health_node_start_time_seconds[30m]) > 2
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} restarted {{ $value }} times in 30 min"
          description: "Read the exit codes and the end of the previous log. If a liveness probe causes the restarts, remove dependencies such as databases from liveness."

  - name: health-check
    rules:
      - alert: HealthCriticalCheckFailing
        expr: health_check_status{impact="critical", status=~"unhealthy|stopped|panicked|unknown"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "critical check {{ $labels.check }} is {{ $labels.status }} on {{ $labels.instance }}"
          description: "This makes the node unhealthy. /health/checks/{{ $labels.check }} on the node shows the reason: repair what the check tests."

      - alert: HealthCheckFailing
        expr: health_check_status{impact="non_critical", status=~"unhealthy|stopped|panicked"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "check {{ $labels.check }} is {{ $labels.status }} on {{ $labels.instance }}"
          description: "The node is degraded, but still serves requests. /health/checks/{{ $labels.check }} on the node shows the reason."

      - alert: HealthCheckDegraded
        expr: health_check_status{status="degraded"} == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "check {{ $labels.check }} is degraded on {{ $labels.instance }}"
          description: "It has not failed yet. /health/checks/{{ $labels.check }} on the node shows what is near its limit: act before the limit is reached."

      - alert: HealthCheckStale
        expr: health_check_status{status=~"unknown|starting"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "check {{ $labels.check }} has no current result on {{ $labels.instance }}"
          description: "The check hangs, or its reporter is silent. Read the log of the node, and check whether its runtime is blocked."

      # Counts results, not changes of the status: thresholds can hide flapping from the status.
      - alert: HealthCheckFlapping
        expr: resets(health_check_consecutive_failures[15m]) > 3
        labels: { severity: warning }
        annotations:
          summary: "check {{ $labels.check }} is flapping on {{ $labels.instance }}"
          description: "It keeps failing and recovering. /health/history/{{ $labels.check }} on the node has its results: find the cause, or raise the thresholds of the check."

      # Not `> 2`: increase() extrapolates, so it can return slightly more than 2 for 2 timeouts.
      - alert: HealthCheckTimingOut
        expr: increase(health_check_runs_total{outcome="timeout"}[15m]) >= 3
        labels: { severity: warning }
        annotations:
          summary: "check {{ $labels.check }} keeps timing out on {{ $labels.instance }}"
          description: "What it checks is slow or hangs. If it is only slow, raise the timeout of the check."

      - alert: HealthCheckPanics
        expr: increase(health_check_runs_total{outcome="panic"}[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "check {{ $labels.check }} panicked on {{ $labels.instance }}"
          description: "This is a bug in the code of the check. The log of the node has the panic message."

  - name: health-lag
    rules:
      # The nodes compare each lag with its limits (5 s and 30 s by default), and export the level.
      # Without samples the level is out of date. HealthLagNoData fires instead.
      - alert: HealthLagCritical
        expr: |
          health_lag_level == 2
            unless on (instance, follower) health_lag_condition{condition="no_data"} == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "replication lag of {{ $labels.follower }} is critical, measured by {{ $labels.instance }}"
          description: "Send no more reads to this follower. /health/ui shows the lag and its forecast."

      - alert: HealthLagWarning
        expr: |
          health_lag_level == 1
            unless on (instance, follower) health_lag_condition{condition="no_data"} == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "replication lag of {{ $labels.follower }} is high, measured by {{ $labels.instance }}"
          description: "Look for a long transaction, a bulk load or a slow disk. /health/ui shows the lag and its forecast."

      # No `for`: a breach is predicted only a minute ahead.
      - alert: HealthLagBreachPredicted
        expr: health_lag_breach_predicted == 1
        labels: { severity: warning }
        annotations:
          summary: "replication lag of {{ $labels.follower }} will be critical within a minute, predicted by {{ $labels.instance }}"
          description: "The follower applies changes more slowly than the leader writes them. Reduce the writes to the leader or the reads from this follower."

      - alert: HealthLagStalled
        expr: health_lag_condition{condition="stalled"} == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "replication to {{ $labels.follower }} has stalled, measured by {{ $labels.instance }}"
          description: "The follower is behind and applies nothing: replay is paused, blocked by a query, or has ended. Read the log of its database."

      - alert: HealthLagNoData
        expr: health_lag_condition{condition="no_data"} == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "replication lag of {{ $labels.follower }} is unknown: {{ $labels.instance }} gets no samples"
          description: "Check whether the follower and its leader run, and whether {{ $labels.instance }} can reach them."

      # A source that has never responded has no followers, so HealthLagNoData cannot fire.
      - alert: HealthLagSourceDown
        expr: health_lag_source_up == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot read the replication lag of {{ $labels.leader }}"
          description: "Check whether the server runs and can be reached. The check `lag` has the error."

      - alert: HealthLagFollowerAhead
        expr: health_lag_condition{condition="follower_ahead"} == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.follower }} has entries that its leader does not have, measured by {{ $labels.instance }}"
          description: "Their histories differ: the leader was restored from older data, or there are two leaders. Promote no node until you know which data are right."

      - alert: HealthLagSamplesRefused
        expr: increase(health_lag_samples_refused_total[5m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses samples of replication lag"
          description: "The service pushes a lag that is negative or not a finite number."

      # A full list drops its oldest alert for each new one, so some drops are normal.
      - alert: HealthLagAlertsDropped
        expr: increase(health_lag_alerts_dropped_total[5m]) > 100
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} raises more lag alerts than its list can hold"
          description: "The lag of a follower moves around a limit, or many followers lag at once. The list drops its oldest alerts; `health_lag_alerts_total` counts all of them."

      - alert: HealthLagFollowersNotShown
        expr: health_lag_followers_not_shown > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "followers without metrics on {{ $labels.instance }}: {{ $value }}"
          description: "No alert on their lag can fire. Only the 1,000 least healthy followers have series; the check `lag` covers all."

  - name: health-shutdown
    rules:
      # A node ends itself at the deadline of its shutdown (25 s). With a scrape interval of 15 s, the last scrape
      # before that sees at least 10 s. Some shutdowns that end in time fire this alert too.
      - alert: HealthShutdownSlow
        expr: max_over_time(health_shutdown_elapsed_seconds[5m]) >= 10
        labels: { severity: warning }
        annotations:
          summary: "the shutdown of {{ $labels.instance }} took {{ $value | humanizeDuration }} or longer"
          description: "If the exit code is 124, it reached its deadline. The shutdown report in the log of the node names the steps that hang."

      # Needs kube-state-metrics. Does not see pods that were deleted, only containers that were restarted in their pod.
      - alert: HealthShutdownOverrun
        expr: |
          increase(kube_pod_container_status_restarts_total[15m]) > 0
            and on (namespace, pod, container) kube_pod_container_status_last_terminated_exitcode == 124
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.container }} in {{ $labels.namespace }}/{{ $labels.pod }} reached the deadline of its shutdown"
          description: "Its log has a report of the steps that hang: kubectl logs --previous -n {{ $labels.namespace }} {{ $labels.pod }} -c {{ $labels.container }}"

      # Needs node_exporter with --collector.systemd, and the unit health.service.
      - alert: HealthUnitFailed
        expr: node_systemd_unit_state{name="health.service", state="failed"} == 1
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.name }} failed on {{ $labels.instance }} and was not restarted"
          description: "`systemctl status {{ $labels.name }}` shows the exit code. 124: the shutdown reached its deadline. 70: a critical check failed."

      - alert: HealthCriticalFailureConfirmed
        expr: increase(health_shutdown_critical_failures_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "a critical check on {{ $labels.instance }} has failed for so long that the node should shut down"
          description: "It shuts down with exit code 70, unless it is in dry-run mode or a guard vetoes. /health on the node names the check: repair what it checks."

      - alert: HealthShutdownVetoed
        expr: increase(health_shutdown_vetoes_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a critical failure, but a guard prevents its shutdown"
          description: "Too many other nodes are down or restarting. If several nodes fail, repair what they depend on. Do not restart them."

  - name: health-cluster
    rules:
      # Each member exports the metrics of the whole cluster. `max` makes one alert of them.
      # The labels `job`, `namespace` and `app` identify a cluster; each may be absent.
      - alert: HealthClusterIncident
        expr: max by (job, namespace, app, check) (health_cluster_incident_members{check!~"cluster:digest|cluster:quorum|cluster:split-brain"}) >= 2
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "check {{ $labels.check }} fails on {{ $value }} members of {{ $labels.job }}"
          description: "Look for a shared cause, such as a database or the network. /health/cluster on any member lists the affected ones."

      # These incidents may name a single member: one that has diverged, or one that sees no other.
      - alert: HealthClusterFault
        expr: max by (job, namespace, app, check) (health_cluster_incident_members{check=~"cluster:digest|cluster:quorum|cluster:split-brain"}) >= 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "the cluster {{ $labels.job }} has the incident {{ $labels.check }}"
          description: "Members have different state (digest), see no majority (quorum), or follow different leaders (split-brain). /health/cluster names them."

      - alert: HealthClusterWithoutLeader
        expr: max by (job, namespace, app) (health_cluster_epoch) == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "the cluster {{ $labels.job }} has no leader"
          description: "Tasks that only the leader runs are stopped. Check whether the members can reach the database that they share as their store."

  - name: health-endpoint
    rules:
      # The instance of a probe is a URL. Its host and port identify a node in maintenance.
      - alert: HealthProbeFailing
        expr: >-
          max without (address) (
            label_replace(probe_success{job="health-ready"} == 0, "address", "$1", "instance", "(?:https?://)?([^/]+).*")
            unless on (address) label_replace(health_readiness_override{kind="maintenance"} == 1, "address", "$1", "instance", "(.*)")
          )
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} fails the probe of the blackbox exporter"
          description: "If HealthNodeNotReady fires too, follow that alert. Otherwise check the proxy, the network and the firewall between the exporter and the node."

      # Without the exporter there is no series `probe_success`, and HealthProbeFailing cannot fire.
      - alert: HealthProberDown
        expr: up{job="health-ready"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not probed: the blackbox exporter fails"
          description: "Start the blackbox exporter, and check that its configuration has the module `health_ready`."

      - alert: HealthEndpointFlooded
        expr: rate(health_http_connections_evicted_total[5m]) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} closes connections to its health port to make room for new ones"
          description: "`ss -tn` on its machine shows which clients hold connections. Restrict access to the port, or raise the connection limit."

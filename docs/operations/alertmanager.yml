# Alertmanager: while HealthClusterIncident fires, these rules mute the alerts that its cause raises on each node.
# Copy `inhibit_rules` to your configuration.

route:
  receiver: operators
  group_by: [alertname, job, namespace, app]
  # Not shorter: alerts on single nodes can fire before HealthClusterIncident, and are muted only if not sent yet.
  group_wait: 30s

receivers:
  # Add how to notify you: https://prometheus.io/docs/alerting/latest/configuration/#receiver
  - name: operators

inhibit_rules:
  # All alerts on the check that has the incident.
  - source_matchers: [alertname = "HealthClusterIncident"]
    target_matchers: [alertname =~ "HealthCriticalCheckFailing|HealthCheck.+"]
    equal: [job, namespace, app, check]

  # What failing checks do to a node. If another check fails too, the alert on that check still fires.
  - source_matchers: [alertname = "HealthClusterIncident"]
    target_matchers:
      - alertname =~ "HealthNodeNotReady|HealthNodeUnhealthy|HealthNodeDegraded|HealthCriticalFailureConfirmed|HealthShutdownVetoed"
    equal: [job, namespace, app]

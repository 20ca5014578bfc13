# Prometheus scrapes the nodes, and probes them through the blackbox exporter. Replace the addresses.

global:
  # If you change this, change the limit of HealthShutdownSlow too: deadline of the shutdown (25 s) - this interval.
  scrape_interval: 15s
  evaluation_interval: 15s

# Prometheus only evaluates these rules. To be notified, add your own `alerting` section.
rule_files:
  - alerts.yml

scrape_configs:
  # The metrics of each node. The alerts use the name of this job.
  - job_name: health
    metrics_path: /metrics
    # If a token protects the details (the node's `--token-file`), /metrics requires it:
    # authorization: { credentials_file: /etc/prometheus/health.token }
    static_configs:
      - targets: ["127.0.0.1:8080"]

  # The blackbox exporter requests /ready of each node (see blackbox.yml).
  - job_name: health-ready
    metrics_path: /probe
    params:
      module: [health_ready]
    static_configs:
      - targets: ["http://127.0.0.1:8080/ready"]
    relabel_configs:
      - source_labels: [__address__]
        target_label: __param_target
      - source_labels: [__param_target]
        target_label: instance
      - target_label: __address__
        replacement: "127.0.0.1:9115"

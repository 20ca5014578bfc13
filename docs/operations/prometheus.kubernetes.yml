# Prometheus in Kubernetes: scrapes the pods of kubernetes.yaml. Use it instead of the `health` job in prometheus.yml.
# Prometheus needs the ClusterRole in prometheus.rbac.yaml. Debian's build lacks this service discovery.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # The alerts use the name of this job.
  - job_name: health
    kubernetes_sd_configs:
      - role: pod
    relabel_configs:
      # Keep the `health` port of pods that have the `prometheus.io/scrape: "true"` annotation. If another program has
      # both, drop its pods, or they raise HealthMetricsAbsent.
      - source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_scrape, __meta_kubernetes_pod_container_port_name]
        regex: true;health
        action: keep
      # A pod that still runs its init containers is not down.
      - source_labels: [__meta_kubernetes_pod_phase]
        regex: Pending|Succeeded|Failed
        action: drop
      - source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_path]
        regex: (.+)
        target_label: __metrics_path__
      - source_labels: [__meta_kubernetes_namespace]
        target_label: namespace
      # With the namespace, this tells the alerts which pods form one cluster.
      - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_label_app]
        regex: ;?([^;]+).*
        target_label: app
      - source_labels: [__meta_kubernetes_pod_name]
        target_label: pod

# For Prometheus in Kubernetes. With the Prometheus Operator, use the chart's ServiceMonitor and
# PrometheusRule instead of this file.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - /etc/prometheus/rules/*.yaml

alerting:
  alertmanagers:
    - static_configs:
        - targets: [alertmanager:9093]

scrape_configs:
  # Discover the nodes by pod annotations. Each cluster is one job, because alerts and dashboards
  # group by job.
  - job_name: envoy-control-plane
    kubernetes_sd_configs:
      - role: pod
        namespaces:
          names: [envoy-control]
    relabel_configs:
      - source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_scrape]
        action: keep
        regex: "true"
      # Keep one target per pod, however many ports it declares.
      - source_labels: [__meta_kubernetes_pod_container_port_name]
        action: keep
        regex: metrics
      - source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_path]
        action: replace
        target_label: __metrics_path__
        regex: (.+)
      - source_labels: [__meta_kubernetes_pod_ip, __meta_kubernetes_pod_annotation_prometheus_io_port]
        action: replace
        regex: ([^;]+);(\d+)
        replacement: $1:$2
        target_label: __address__
      # Two releases in one namespace, such as blue and green, are separate clusters.
      - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_instance]
        regex: (.+)
        target_label: job
        replacement: envoy-control-plane-$1
      # A recreated pod keeps its name but gets a new IP address.
      - source_labels: [__meta_kubernetes_pod_name]
        target_label: instance
      - source_labels: [__meta_kubernetes_namespace]
        target_label: namespace

  - job_name: ecp-gateway-controller
    kubernetes_sd_configs:
      - role: pod
        namespaces:
          names: [envoy-control]
    relabel_configs:
      - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_component, __meta_kubernetes_pod_container_port_name]
        action: keep
        regex: gateway-controller;health
      - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_instance]
        target_label: job
        replacement: ecp-gateway-controller-$1
      - source_labels: [__meta_kubernetes_pod_name]
        target_label: instance
      - source_labels: [__meta_kubernetes_namespace]
        target_label: namespace

  # Kubelet certificates are self-signed unless serverTLSBootstrap is enabled. If it is, use the
  # cluster CA instead: ca_file: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt
  - job_name: kubelet
    scheme: https
    tls_config:
      insecure_skip_verify: true
    authorization:
      credentials_file: /var/run/secrets/kubernetes.io/serviceaccount/token
    kubernetes_sd_configs:
      - role: node
    metric_relabel_configs:
      - source_labels: [__name__]
        action: keep
        regex: kubelet_volume_stats_.*

  - job_name: cadvisor
    scheme: https
    metrics_path: /metrics/cadvisor
    tls_config:
      insecure_skip_verify: true
    authorization:
      credentials_file: /var/run/secrets/kubernetes.io/serviceaccount/token
    kubernetes_sd_configs:
      - role: node
    metric_relabel_configs:
      - source_labels: [namespace]
        action: keep
        regex: envoy-control

  - job_name: node
    kubernetes_sd_configs:
      - role: node
    relabel_configs:
      - source_labels: [__meta_kubernetes_node_address_InternalIP]
        replacement: $1:9100
        target_label: __address__
      - source_labels: [__meta_kubernetes_node_name]
        target_label: instance

  - job_name: postgres
    static_configs:
      - targets: [postgres-exporter:9187]

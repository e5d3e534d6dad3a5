# A configuration for a Prometheus without its operator. It finds the members by the annotations of each Etcd's peer Service, and
# gives them the labels that the alerts and the dashboard select by. Prometheus needs the permission to list and watch Services,
# Endpoints and pods.
scrape_configs:
- job_name: etcd
  scrape_interval: 30s
  kubernetes_sd_configs:
  - role: endpoints
  relabel_configs:
  - source_labels: [__meta_kubernetes_service_annotation_prometheus_io_scrape, __meta_kubernetes_service_label_app_kubernetes_io_managed_by]
    regex: true;etcd-warden
    action: keep
  - source_labels: [__address__, __meta_kubernetes_service_annotation_prometheus_io_port]
    regex: (.+):\d+;(\d+)
    replacement: $1:$2
    target_label: __address__
  - {source_labels: [__meta_kubernetes_namespace], target_label: namespace}
  - {source_labels: [__meta_kubernetes_pod_name], target_label: pod}
  - {source_labels: [__meta_kubernetes_service_label_app_kubernetes_io_part_of], target_label: etcd}

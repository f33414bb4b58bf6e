# Prometheus configuration for the five members started by `tools/dev up`. For your own hosts, replace the targets.
#   prometheus --config.file deploy/monitoring/prometheus.yaml --storage.tsdb.path /tmp/starling-prometheus
global: {scrape_interval: 15s, evaluation_interval: 15s}
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: starling   # The NodeDown rule depends on this name.
    static_configs:
      - targets: ["127.0.0.1:7380", "127.0.0.1:7480", "127.0.0.1:7580", "127.0.0.1:7680", "127.0.0.1:7780"]

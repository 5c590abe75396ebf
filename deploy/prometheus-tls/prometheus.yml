# Prometheus for the five nodes of docker-compose.tls.yml. It is ../prometheus/prometheus.yml with TLS and an access token.
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files:
  - ../prometheus/alerts.yml

scrape_configs:
  - job_name: ringhold
    scheme: https
    # For mutual TLS, add `cert_file` and `key_file`.
    tls_config:
      ca_file: /run/secrets/ringhold/ca.pem
    authorization:
      credentials_file: /run/secrets/ringhold/prometheus-token
    static_configs:
      - targets:
          - node-1:7001
          - node-2:7001
          - node-3:7001
          - node-4:7001
          - node-5:7001

# A Prometheus for one cluster. Scrape each node at its own address, never through a balancer.
rule_files: [alerts.yml]
scrape_configs:
  - job_name: troupe
    scrape_interval: 10s
    static_configs:
      - targets: ["127.0.0.1:7480"]
    # Beyond loopback, with a token that has the right "status":
    # scheme: https
    # tls_config: {ca_file: /etc/prometheus/troupe-ca.pem}
    # authorization: {credentials_file: /etc/prometheus/troupe.token}

# Scrapes workers that were started with --metrics-port 9464, and loads the alert rules.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files:
  - rules.yml
scrape_configs:
  - job_name: celery
    static_configs:
      - targets: ['localhost:9464']

# Scrapes workers that were started with --metrics-port 9464 and the manager, and loads the alert rules.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files:
  - rules.yml
scrape_configs:
  - job_name: celery
    static_configs:
      - targets: ['localhost:9464']
  # Only the manager sees a queue without workers, and the conditions that the console shows.
  - job_name: celeriac-manager
    metrics_path: /api/v1/metrics
    authorization:
      # A key with the role viewer in CELERIAC_MANAGER_API_KEYS. To keep it in a file, use credentials_file instead.
      credentials: ''
    static_configs:
      - targets: ['localhost:8000']

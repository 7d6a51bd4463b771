# Prometheus reads the servers of targets.yml and judges them by alerts.yml. The rules and the dashboard expect this name of the job.
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: rubellite
    file_sd_configs:
      - files: [targets.yml]

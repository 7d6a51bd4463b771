# Scrapes the servers in targets.yml and evaluates alerts.yml. The rules and the dashboard depend on this job name.
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: rubellite
    file_sd_configs:
      - files: [targets.yml]

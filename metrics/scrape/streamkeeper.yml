# Scrapes one server on localhost. To extend an existing configuration, copy the job and the rule_files entry.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - ../alerts/streamkeeper.yml

scrape_configs:
  - job_name: streamkeeper
    static_configs:
      - targets: ["127.0.0.1:9464"]
    # If Kafka clients must authenticate, set http.token.file on the broker and uncomment this:
    # authorization:
    #   credentials_file: /etc/streamkeeper/http-token

# Recording rules for dashboards built for kafka-lag-exporter. Lag in seconds exists only per group.
groups:
  - name: streamkeeper-lag-exporter-names
    rules:
      - record: kafka_consumergroup_group_lag
        expr: label_replace(kafka_consumergroup_lag{job="streamkeeper"}, "group", "$1", "consumergroup", "(.*)")
        labels: {cluster_name: streamkeeper}
      - record: kafka_consumergroup_group_offset
        expr: label_replace(kafka_consumergroup_current_offset{job="streamkeeper"}, "group", "$1", "consumergroup", "(.*)")
        labels: {cluster_name: streamkeeper}
      - record: kafka_consumergroup_group_topic_sum_lag
        expr: label_replace(kafka_consumergroup_lag_sum{job="streamkeeper"}, "group", "$1", "consumergroup", "(.*)")
        labels: {cluster_name: streamkeeper}
      - record: kafka_consumergroup_group_sum_lag
        expr: kafka_server_group_coordinator_metrics_group_lag_sum{job="streamkeeper"}
        labels: {cluster_name: streamkeeper}
      - record: kafka_consumergroup_group_max_lag
        expr: kafka_server_group_coordinator_metrics_group_lag_max{job="streamkeeper", group!=""}
        labels: {cluster_name: streamkeeper}
      - record: kafka_consumergroup_group_max_lag_seconds
        expr: streamkeeper_group_lag_seconds{job="streamkeeper"}
        labels: {cluster_name: streamkeeper}
      - record: kafka_partition_latest_offset
        expr: kafka_topic_partition_current_offset{job="streamkeeper"}
        labels: {cluster_name: streamkeeper}
      - record: kafka_partition_earliest_offset
        expr: kafka_topic_partition_oldest_offset{job="streamkeeper"}
        labels: {cluster_name: streamkeeper}

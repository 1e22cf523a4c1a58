# A broker for an application container and for clients on the host: `docker compose -f packaging/compose.yaml up --wait`.
services:
  kafka:
    image: localhost/streamkeeper
    environment:
      # Containers connect to kafka:19092. Clients on the host connect to localhost:9092.
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:19092,HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
      KAFKA_CREATE_TOPICS: orders:6;payments:3:cleanup.policy=compact
      # Show records in the web UI at http://localhost:9464.
      KAFKA_HTTP_RECORDS_ENABLE: "true"
      # For a schema registry at http://kafka:8081, uncomment this line. For the host, also publish 127.0.0.1:8081:8081.
      # KAFKA_SCHEMA_REGISTRY_LISTEN: 0.0.0.0:8081
    # Authentication is off, so the ports are published on loopback only. Port 9464 serves the web UI and metrics.
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9464:9464"]
    volumes: ["data:/var/lib/kafka/data"]
    stop_signal: SIGTERM
  application:
    image: localhost/streamkeeper
    command: kafka-groups --bootstrap-server kafka:19092 --list
    depends_on: { kafka: { condition: service_healthy } }
volumes:
  data:

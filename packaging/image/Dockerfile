# Built by packaging/build, which prepares the `root` directory with the binary and static tools.
FROM scratch
COPY root /
# The paths that the broker's user may write: the data directories, and the scripts that test libraries edit. Group 0 lets the
# container run as another user, as on OpenShift or with a directory owned by Bitnami's user 1001. A new volume inherits these
# permissions.
COPY --chown=1000:0 data /var/lib/kafka/
COPY --chown=1000:0 writable /
COPY --chown=1000:1000 scripts /etc/confluent/docker/
ENV PATH=/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin:/opt/kafka/bin KAFKA_HOME=/opt/kafka
WORKDIR /var/lib/kafka
USER 1000:1000
# As in Kafka's images. Compose keeps the volume when it re-creates the container.
VOLUME /var/lib/kafka/data
# There is no EXPOSE. On Podman, Testcontainers for Node.js waits until every exposed port is published, and times out.
# SIGKILL is safe because acknowledged writes survive it. Under Testcontainers, PID 1 is a shell, which ignores SIGTERM.
STOPSIGNAL SIGKILL
# Startup replays the journal first. Failed checks do not count during the start period, which ends at the first successful check.
HEALTHCHECK --interval=3s --timeout=5s --start-period=5m CMD ["streamkeeper", "health", "--env"]
CMD ["/etc/kafka/docker/run"]

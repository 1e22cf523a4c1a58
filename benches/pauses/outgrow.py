#!/usr/bin/env python3
"""Moves an exactly-once Kafka Streams application from a broker to a three-broker cluster behind two gateways.

It then kills an instance, a gateway and a broker, and prints the longest gap in the output after each. It fails unless
the output is exact.
On Kafka 4.2 or later, a second application runs beside it as a streams group of the cluster.
"""

import argparse
import itertools
import json
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, TopicPartition
from confluent_kafka.admin import (  # type: ignore[attr-defined]  # The package has no __all__.
    AclBinding,
    AclOperation,
    AclPermissionType,
    AdminClient,
    ResourcePatternType,
    ResourceType,
)

from processes import FIRST_PORT, launch, new_directory, start_kafka, start_streamkeeper
from traffic import Traffic
from workers import PARTITIONS, TIMEOUT_S, Progress, Worker

BROKERS = 3
SETTLE_S = 15
LOGIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
# What docs/gateway.md and docs/acls.md list, by user, resource type and prefix.
ACLS = [
    ("gateway", "TOPIC", "gw-", "CREATE READ WRITE DESCRIBE_CONFIGS"),
    ("gateway", "TRANSACTIONAL_ID", "gw-", "WRITE"),
    ("gateway", "GROUP", "gw-", "READ"),
    ("gateway", "GROUP", "moved", "READ DESCRIBE_CONFIGS"),
    ("gateway", "TRANSACTIONAL_ID", "moved", "WRITE"),
    *(("gateway", "TOPIC", prefix, "DESCRIBE") for prefix in ("input", "moved")),
    ("app", "TOPIC", "input", "READ"),
    *(
        ("app", kind, prefix, "ALL")
        for kind in ("TOPIC", "GROUP", "TRANSACTIONAL_ID")
        for prefix in ("moved", "native")
    ),
]


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.time() + TIMEOUT_S
    while not condition():
        if time.time() > deadline:
            raise TimeoutError(f"gave up after {TIMEOUT_S} s")
        time.sleep(0.2)


class Run:
    def __init__(self, stack: ExitStack, binary: str, port: int, is_secure: bool) -> None:
        self.stack, self.binary, self.port, self.is_secure = stack, binary, port, is_secure
        self.directory, self.progress = new_directory(f"outgrow-{port}"), Progress()
        self.plaintext = ",".join(f"127.0.0.1:{port + 3 * number}" for number in range(BROKERS))
        self.cluster = ",".join(f"127.0.0.1:{port + 3 * number + is_secure}" for number in range(BROKERS))
        self.gateway_ports = [port + 10, port + 15]
        self.pem = self.directory / "host.pem"

    def start_cluster(self, version: str) -> list[subprocess.Popen[bytes]]:
        settings = []
        if self.is_secure:
            subject = ["-subj", "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1"]
            files = ["-keyout", f"{self.pem}.key", "-out", f"{self.pem}.crt"]
            subprocess.run(["openssl", "req", "-x509", "-nodes", *subject, *files], check=True, capture_output=True)
            self.pem.write_text(Path(f"{self.pem}.key").read_text() + Path(f"{self.pem}.crt").read_text())
            users = " ".join(f'user_{user}="secret"' for user in ("admin", "gateway", "app"))
            settings = [
                "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_SSL,CONTROLLER:PLAINTEXT",
                f"listener.name.sasl_plaintext.plain.sasl.jaas.config={LOGIN} {users};",
                "ssl.keystore.type=PEM",
                f"ssl.keystore.location={self.pem}",
                "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "super.users=User:ANONYMOUS;User:admin",
            ]
        brokers = start_kafka(self.stack, self.directory, self.port, version, BROKERS, settings)
        admin = AdminClient({"bootstrap.servers": self.plaintext, "log_level": 0})
        wait_until(lambda: len(admin.list_topics(timeout=TIMEOUT_S).brokers) == BROKERS)
        if self.is_secure:
            prefixed, allow = ResourcePatternType.PREFIXED, AclPermissionType.ALLOW
            bindings = [
                AclBinding(ResourceType[kind], prefix, prefixed, f"User:{user}", "*", AclOperation[operation], allow)
                for user, kind, prefix, operations in ACLS
                for operation in operations.split()
            ]
            for created in admin.create_acls(bindings).values():
                created.result()
        return brokers

    def security(self) -> list[str]:
        trust = ["ssl.truststore.type=PEM", f"ssl.truststore.location={self.pem}.crt"]
        return ["security.protocol=SASL_SSL", "sasl.mechanism=PLAIN", *trust] if self.is_secure else []

    def client_config(self, user: str) -> str:
        login = [f'sasl.jaas.config={LOGIN} username="{user}" password="secret";'] if self.is_secure else []
        path = self.directory / f"{user}.properties"
        path.write_text("\n".join(self.security() + login))
        return str(path)

    def start_instance(self, member: str, bootstrap: str, security: Sequence[str] = ()) -> Worker:
        """A member's name begins with that of its group."""
        jaas = self.directory / "jaas.conf"
        jaas.write_text(f'KafkaClient {{ {LOGIN} username="app" password="secret"; }};')
        prefix = ["env", f"JDK_JAVA_OPTIONS=-Djava.security.auth.login.config={jaas}"]
        worker = Worker(self.stack, "streams-eos", bootstrap, self.progress, self.directory / f"{member}.log", prefix)
        worker.send("start", member, member.split("-")[0], *security)
        return worker

    def export_application(self) -> int:
        """Runs the application on a broker, stops it, and exports it. Returns the inputs per partition."""
        node = f"127.0.0.1:{self.port + 20}"
        export = [self.binary, "export", "-b", node, "--target-bootstrap-server", self.cluster]
        export += ["--target-command-config", self.client_config("admin")]
        with ExitStack() as stack, (self.directory / "export.log").open("w") as log:
            start_streamkeeper(stack, self.directory, self.binary, [f"--listen={node}"])
            traffic = Traffic(stack, node, ["moved"], self.progress)
            worker = self.start_instance("moved-0", node)
            self.progress.wait("moved-0", time.time())
            subprocess.run(export, stdout=log, stderr=log, check=False)
            worker.send("stop", "moved-0")
            time.sleep(3)
            traffic.stop_input()
            wait_until(lambda: subprocess.run(export, stdout=log, stderr=log, check=False).returncode == 0)
            worker.kill()
            return traffic.inputs_per_partition

    def start_gateway(self, port: int) -> subprocess.Popen[str]:
        command = [self.binary, "gateway", "--name=gw", f"--upstream={self.cluster}", f"--listen=127.0.0.1:{port}"]
        command += ["--http=127.0.0.1:0", "--upstream-config", self.client_config("gateway")]
        command += ["--tls", f"--override=ssl.keystore.location={self.pem}"] if self.is_secure else []
        gateway = launch(self.stack, command, self.directory / "gateways.log")
        assert gateway.stdout
        json.loads(gateway.stdout.readline())
        return gateway

    def measure(self, event: str, groups: Sequence[str], victims: Sequence[Worker | subprocess.Popen[Any]]) -> None:
        time.sleep(SETTLE_S)
        restores, began = self.restore_count(), time.time()
        for victim in victims:
            victim.kill()
        wait_until(lambda: all(times[-1] > began + SETTLE_S for it in groups for times in self.output_times(it)))
        for group in groups:
            pairs = (pair for times in self.output_times(group) for pair in itertools.pairwise(times))
            print(f"{event:16} {group:7} {max(end - start for start, end in pairs if end > began):5.1f} s", flush=True)
        print(f"{event:16} stores restored through the gateway: {self.restore_count() - restores}", flush=True)

    def output_times(self, group: str) -> list[list[float]]:
        members = [times for member, times in list(self.progress.times.items()) if member.startswith(group)]
        return [sorted(at for times in members for at in times[partition]) for partition in range(PARTITIONS)]

    def restore_count(self) -> int:
        return sum(log.read_text().count("Finished restoring changelog") for log in self.directory.glob("moved-*.log"))

    def stored_counts(self, group: str) -> list[int]:
        """The last committed count of each partition, from the changelog."""
        settings = {"bootstrap.servers": self.plaintext, "group.id": "checker", "isolation.level": "read_committed"}
        consumer, counts = Consumer({**settings, "log_level": 0}), [0] * PARTITIONS
        [topic] = [it for it in consumer.list_topics().topics if it.startswith(group) and it.endswith("-changelog")]
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])
        while record := consumer.poll(5):
            if record.error():
                raise KafkaException(record.error())
            counts[record.partition() or 0] = int.from_bytes(record.value() or b"")
        consumer.close()
        return counts


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="the streamkeeper binary")
    parser.add_argument("--kafka", default="4.4.0", help="the cluster's version (default: 4.4.0)")
    parser.add_argument("--secure", action="store_true", help="use TLS, SASL and ACLs")
    parser.add_argument("--port", type=int, default=FIRST_PORT)
    arguments = parser.parse_args()
    with ExitStack() as stack:
        run = Run(stack, arguments.binary, arguments.port, arguments.secure)
        brokers = run.start_cluster(arguments.kafka)
        exported_count = run.export_application()
        gateways = [run.start_gateway(port) for port in run.gateway_ports]
        bootstraps = {"moved": ",".join(f"127.0.0.1:{port}" for port in run.gateway_ports)}
        if tuple(map(int, arguments.kafka.split("."))) >= (4, 2):
            bootstraps["native"] = run.cluster
        groups = list(bootstraps)

        traffic = Traffic(stack, run.plaintext, groups, run.progress, exported_count)
        members = [(f"{group}-{number}", bootstraps[group]) for number in (1, 2) for group in groups]
        workers = [run.start_instance(member, bootstrap, run.security()) for member, bootstrap in members]
        for member, _ in members:
            run.progress.wait(member, time.time(), PARTITIONS // 2)
        run.measure("killed instance", groups, workers[: len(groups)])
        run.measure("killed gateway", groups, gateways[:1])
        run.measure("killed broker", groups, brokers[:1])

        traffic.stop_input()
        count = traffic.inputs_per_partition
        expected = Counter(itertools.product(range(PARTITIONS), range(count)))
        wait_until(lambda: all(traffic.outputs[group].keys() >= expected.keys() for group in groups))
        is_exact = all(
            run.stored_counts(it) == [count] * PARTITIONS and traffic.outputs[it] == expected for it in groups
        )
        print(
            f"{expected.total()} outputs and their counts are {'exact' if is_exact else 'WRONG'}; see {run.directory}"
        )
        return not is_exact


if __name__ == "__main__":
    sys.exit(main())

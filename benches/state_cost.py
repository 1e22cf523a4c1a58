#!/usr/bin/env python3
"""Measures the CPU and memory cost of the broker's state. Starts its own brokers on loopback. Linux only.

usage: benches/state_cost.py cpu|memory|leak BINARY [COUNT [NAME...]]

cpu     Sends one request per item, for COUNT items (default 50,000) and for a tenth of that, and compares the broker's
        CPU time. Exits with 1 if ten times the items cost more than 15 times as much.
memory  Divides the growth of the broker's anonymous resident memory by COUNT (default 20,000) items.
leak    Creates items until the broker rejects one, under `ulimit -d` of COUNT MiB (default 128), and then restarts the
        broker. The scenario `all` fills every kind of state. Fails if a broker does not survive.

NAMEs select scenarios.
"""

import itertools
import json
import resource
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from struct import pack, unpack_from

RATIO_MAX = 15
TOPIC, GROUP = 2, 32
LITERAL, ANY = 3, 1
SESSION_MS = 1_800_000
SETTINGS = [
    "durability=relaxed",
    "authorizer.class.name=StandardAuthorizer",
    "super.users=User:ANONYMOUS",
    "max.partitions=100000000",
    "group.initial.rebalance.delay.ms=0",
    "group.streams.initial.rebalance.delay.ms=0",
    *(
        f"group.{kind}.{key}session.timeout.ms={SESSION_MS}"
        for kind in ("consumer", "share", "streams")
        for key in ("", "max.")
    ),
]


def string(text: str) -> bytes:
    return pack(">h", len(text)) + text.encode()


def array(*items: bytes) -> bytes:
    return pack(">i", len(items)) + b"".join(items)


def blob(data: bytes) -> bytes:
    return pack(">i", len(data)) + data


def varint(value: int) -> bytes:
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + varint(value >> 7)


def compact(text: str) -> bytes:
    return varint(len(text) + 1) + text.encode()


def crc_entry(crc: int) -> int:
    for _ in range(8):
        crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc


CRC_TABLE = [crc_entry(byte) for byte in range(256)]


def batch(producer: int, sequence: int, attributes: int) -> bytes:
    """A record batch with one empty record."""
    now = time.time_ns() // 1_000_000
    body = pack(">hiqqqhii", attributes, 0, now, now, producer, 0, sequence, 1) + b"\x0c\0\0\0\1\0\0"
    crc = 0xFFFFFFFF
    for byte in body:
        crc = crc >> 8 ^ CRC_TABLE[(crc ^ byte) & 255]
    return pack(">qiibI", 0, len(body) + 9, 0, 2, crc ^ 0xFFFFFFFF) + body


class RejectedError(Exception):
    """A response has an error code, which is the first argument."""


class Broker:
    """A broker process and a connection to it."""

    def __init__(
        self, binary: str, directory: str, stack: ExitStack, limit_mib: int | None, options: tuple[str, ...] = ()
    ) -> None:
        self.command = [binary, "serve", "--data-dir", directory, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]
        self.command += [*(f"--override={setting}" for setting in SETTINGS), *options]
        if limit_mib:
            self.command = ["prlimit", f"--data={limit_mib << 20}", *self.command]
        self.stack = stack
        self.cpu_before_restart = 0.0
        self.producer = -1
        self.start()

    def start(self) -> None:
        process = subprocess.Popen(self.command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        self.process = self.stack.enter_context(process)
        self.stack.callback(process.kill)
        assert process.stdout
        self.ready: dict[str, str] = json.loads(process.stdout.readline())
        self.port = int(self.ready["bootstrap"].split(":")[1])
        self.connect()

    def connect(self) -> None:
        """Switches to a new connection, and leaves the old one open."""
        self.socket = self.stack.enter_context(socket.create_connection(("127.0.0.1", self.port)))
        self.call(18, 0, b"", 0)

    def restart(self) -> None:
        self.cpu_before_restart = self.cpu()
        self.process.terminate()
        self.process.wait()
        self.start()

    def cpu(self) -> float:
        """CPU seconds, from the clock that clock_getcpuclockid(3) would return."""
        return self.cpu_before_restart + time.clock_gettime(~self.process.pid << 3 | 2)

    def memory(self, field: str = "RssAnon") -> int:
        return 1024 * int(Path(f"/proc/{self.process.pid}/status").read_text().split(f"{field}:")[1].split()[0])

    def call(self, api: int, version: int, body: bytes, error_at: int) -> bytes:
        """Returns the response after its correlation id. It must have error code 0 at `error_at`."""
        self.socket.sendall(blob(pack(">hhih", api, version, 1, -1) + body))
        size = int.from_bytes(self.socket.recv(4, socket.MSG_WAITALL), "big")
        response = self.socket.recv(size, socket.MSG_WAITALL)[4:]
        if error := unpack_from(">h", response, error_at)[0]:
            raise RejectedError(error, api, response)
        return response

    def create_topic(self, name: str, partitions: int = 1) -> None:
        topic = string(name) + pack(">ih", partitions, 1) + array() + array()
        self.call(19, 2, array(topic) + pack(">ib", 60_000, 0), 10 + len(name))

    def add_partition(self, name: str) -> None:
        self.call(37, 0, array(string(name) + pack(">ii", 2, -1)) + pack(">ib", 60_000, 0), 10 + len(name))

    def delete_topic(self, name: str) -> None:
        self.call(20, 1, array(string(name)) + pack(">i", 60_000), 10 + len(name))

    def alter_config(self, kind: int, name: str, key: str, value: str) -> None:
        """An empty value deletes the config."""
        config = string(key) + bytes([not value]) + string(value)
        self.call(44, 0, array(bytes([kind]) + string(name) + array(config)) + b"\0", 8)

    def create_acl(self, topic: str, user: str) -> None:
        self.call(30, 1, array(b"\2" + string(topic) + b"\3" + string(f"User:{user}") + string("*") + b"\3\3"), 8)

    def delete_acls(self, topic: str | None, user: str) -> None:
        pattern = string(topic) + bytes([LITERAL]) if topic else pack(">hb", -1, ANY)
        response = self.call(31, 1, array(b"\2" + pattern + string(f"User:{user}") + string("*") + b"\3\3"), 8)
        assert user.encode() in response

    def alter_quota(self, user: str, rate: float) -> None:
        """A rate of 0 deletes the quota."""
        operation = string("producer_byte_rate") + pack(">d?", rate, not rate)
        self.call(49, 0, array(array(string("user") + string(user)) + array(operation)) + b"\0", 8)

    def upsert_user(self, name: str) -> None:
        credential = compact(name) + pack(">bi", 1, 4096) + compact("s" * 16) + compact("p" * 32)
        self.call(51, 0, b"\0\1\2" + credential + b"\0\0", 7 + len(name))

    def delete_user(self, name: str) -> None:
        self.call(51, 0, b"\0\2" + compact(name) + b"\1\0\1\0", 7 + len(name))

    def commit(self, group: str, topic: str, partitions: int = 1, metadata: str = "") -> None:
        offsets = array(*(pack(">iq", partition, 1) + string(metadata) for partition in range(partitions)))
        body = string(group) + pack(">ihq", -1, 0, -1) + array(string(topic) + offsets)
        self.call(8, 2, body, 14 + len(topic))

    def delete_group(self, group: str) -> None:
        self.call(42, 0, array(string(group)), 10 + len(group))

    def join_classic(self, group: str, assignment: bytes = b"") -> None:
        subscription = blob(b"\0\0" + array(string("t")) + pack(">i", -1))
        body = string(group) + pack(">iih", SESSION_MS, SESSION_MS, 0) + string("consumer")
        joined = self.call(11, 2, body + array(string("range") + subscription), 4)
        leader = joined[17 : 19 + unpack_from(">h", joined, 17)[0]]
        self.call(14, 0, string(group) + joined[6:10] + leader + array(leader + blob(assignment)), 0)

    def heartbeat(self, api: int, version: int, group: str, member: str, rest: bytes) -> None:
        self.call(api, version, b"\0" + compact(group) + compact(member.ljust(22, "m")) + bytes(4) + rest + b"\0", 5)

    def join_consumer(self, group: str, member: str = "", topics: tuple[str, ...] = ("t",)) -> None:
        subscription = varint(len(topics) + 1) + b"".join(map(compact, topics))
        self.heartbeat(68, 1, group, member, b"\0\0" + pack(">i", SESSION_MS) + subscription + b"\0\0\1")

    def join_share(self, group: str, member: str = "", topic: str = "t") -> None:
        self.heartbeat(76, 1, group, member, b"\0\2" + compact(topic))

    def join_streams(self, group: str, member: str = "") -> None:
        topology = b"\1" + bytes(4) + b"\2" + compact("0") + b"\2" + compact("t") + b"\1\1\1\1\1\0\0"
        rest = bytes(6) + pack(">i", SESSION_MS) + topology + b"\1\1\1" + compact(f"process-{member}") + b"\xff\0\0\0\0"
        self.heartbeat(88, 0, group, member, rest)

    def init_producer(self, transactional_id: str | None = None) -> None:
        name = string(transactional_id) if transactional_id else pack(">h", -1)
        self.producer = unpack_from(">q", self.call(22, 0, name + pack(">i", 60_000), 4), 6)[0]

    def produce(self, topic: str, sequence: int = 0, transactional_id: str | None = None) -> None:
        name = string(transactional_id) if transactional_id else pack(">h", -1)
        records = blob(batch(self.producer, sequence if self.producer >= 0 else -1, 16 if transactional_id else 0))
        body = name + pack(">hi", -1, 60_000) + array(string(topic) + array(bytes(4) + records))
        self.call(0, 3, body, 14 + len(topic))

    def new_producer(self) -> None:
        self.init_producer()
        self.produce("t")

    def abort_transaction(self, sequence: int) -> None:
        if sequence == 0:
            self.init_producer("x")
        producer = string("x") + pack(">qh", self.producer, 0)
        self.call(24, 0, producer + array(string("t") + array(bytes(4))), 19)
        self.produce("t", sequence, "x")
        self.call(26, 0, producer + b"\0", 4)


@contextmanager
def running(binary: str, limit_mib: int | None = None) -> Iterator[Broker]:
    """A new broker with the topic `t`."""
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        broker = Broker(binary, directory, stack, limit_mib)
        broker.create_topic("t")
        yield broker


Step = Callable[[Broker, str], None]
GROUP_KEY = "consumer.heartbeat.interval.ms"

# The steps of a scenario share a broker. Each step runs once per item. A step of None restarts the broker once.
CPU: dict[str, dict[str, Step | None]] = {
    "topics": {
        "create": Broker.create_topic,
        "add a partition": Broker.add_partition,
        "alter a config": lambda broker, name: broker.alter_config(TOPIC, name, "retention.ms", "1000000"),
        "commit, a group each": lambda broker, name: broker.commit(name, name),
        "commit, one group": lambda broker, name: broker.commit("all", name),
        "restart": None,
        "delete": Broker.delete_topic,
    },
    "group-configs": {
        "set": lambda broker, name: broker.alter_config(GROUP, name, GROUP_KEY, "6000"),
        "delete": lambda broker, name: broker.alter_config(GROUP, name, GROUP_KEY, ""),
    },
    "acls": {
        "create, a topic each": lambda broker, name: broker.create_acl(name, name),
        "create, one topic": lambda broker, name: broker.create_acl("t", name),
        "restart": None,
        "delete, one topic": lambda broker, name: broker.delete_acls("t", name),
        "delete by principal": lambda broker, name: broker.delete_acls(None, name),
    },
    "quotas": {
        "set": lambda broker, name: broker.alter_quota(name, 1000),
        "delete": lambda broker, name: broker.alter_quota(name, 0),
    },
    "users": {"create": Broker.upsert_user, "delete": Broker.delete_user},
    "simple-groups": {"create": lambda broker, name: broker.commit(name, "t"), "delete": Broker.delete_group},
    "classic-groups": {"create": Broker.join_classic},
    "consumer-groups": {"create": Broker.join_consumer},
    "streams-groups": {"create": Broker.join_streams},
    "share-groups": {
        "create topics": Broker.create_topic,
        "create, a topic each": lambda broker, name: broker.join_share(name, topic=name),
        "delete topics": Broker.delete_topic,
    },
    "producers": {"create and produce": lambda broker, _: broker.new_producer()},
    "transactional-ids": {"create": Broker.init_producer},
}


def number(name: str) -> int:
    return int(name.split("-")[1])


def create_and_write(broker: Broker, name: str) -> None:
    broker.create_topic(name)
    broker.produce(name)


def commit_100(broker: Broker, name: str) -> None:
    if number(name) == 0:
        broker.create_topic("wide", 100)
    broker.commit(name, "wide", 100)


# A step, and how many items it creates.
MEMORY: dict[str, tuple[Step, int]] = {
    "topic": (Broker.create_topic, 1),
    "empty-partition": (lambda broker, name: broker.create_topic(name, 100), 100),
    "written-topic": (create_and_write, 1),
    "idle-connection": (lambda broker, _: broker.connect(), 1),
    "simple-group": (lambda broker, name: broker.commit(name, "t"), 1),
    "classic-group": (Broker.join_classic, 1),
    "consumer-group": (Broker.join_consumer, 1),
    "streams-group": (Broker.join_streams, 1),
    "share-group": (Broker.join_share, 1),
    "consumer-member": (lambda broker, name: broker.join_consumer(str(number(name) // 100), name), 1),
    "streams-member": (lambda broker, name: broker.join_streams(str(number(name) // 100), name), 1),
    "share-member": (lambda broker, name: broker.join_share(str(number(name) // 100), name), 1),
    "offset": (commit_100, 100),
    "producer-state": (lambda broker, _: broker.new_producer(), 1),
    "transactional-id": (Broker.init_producer, 1),
    "aborted-transaction": (lambda broker, name: broker.abort_transaction(number(name)), 1),
    "acl": (lambda broker, name: broker.create_acl(name, name), 1),
    "quota": (lambda broker, name: broker.alter_quota(name, 1000), 1),
    "user": (Broker.upsert_user, 1),
}


def on_wide_topic(step: Step) -> Step:
    """Makes the step begin by creating the topic `wide`, with 1,000 partitions."""

    def run(broker: Broker, name: str) -> None:
        if number(name) == 0:
            with suppress(RejectedError):
                broker.create_topic("wide", 1000)
        step(broker, name)

    return run


MANY_TOPICS = tuple(f"t{index}" for index in range(2000))
# Steps that can be repeated until `memory.state.bytes` is exhausted.
LEAKS: dict[str, Step] = {
    "offset": on_wide_topic(lambda broker, name: broker.commit(name, "wide", 1000)),
    "offset-metadata": on_wide_topic(lambda broker, name: broker.commit(name, "wide", 20, "m" * 4000)),
    "long-group-id": lambda broker, name: broker.commit(name.ljust(32_000, "g"), "t"),
    "large-subscription": lambda broker, name: broker.join_consumer(name, topics=MANY_TOPICS),
    "large-assignment": lambda broker, name: broker.join_classic(name, bytes(200_000)),
    "wide-consumer-group": on_wide_topic(lambda broker, name: broker.join_consumer(name, topics=("wide",))),
    "wide-share-group": on_wide_topic(lambda broker, name: broker.join_share(name, topic="wide")),
    "long-transactional-id": lambda broker, name: broker.init_producer(name.ljust(32_000, "t")),
    "group-config": lambda broker, name: broker.alter_config(GROUP, name, GROUP_KEY, "6000"),
    **{name: step for name, (step, items) in MEMORY.items() if items == 1 and name != "idle-connection"},
}
# COORDINATOR_LOAD_IN_PROGRESS, POLICY_VIOLATION, KAFKA_STORAGE_ERROR and GROUP_MAX_SIZE_REACHED.
REFUSALS = (14, 44, 56, 81)


def repeat(broker: Broker, step: Step, count: int) -> None:
    for item in range(count):
        step(broker, f"item-{item:07}")


def cpu_seconds(binary: str, steps: dict[str, Step | None], count: int) -> Iterator[float]:
    with running(binary) as broker:
        for step in steps.values():
            before = broker.cpu()
            if step:
                repeat(broker, step, count)
            else:
                broker.restart()
            yield broker.cpu() - before


def cpu(binary: str, count: int, names: list[str]) -> None:
    worst = 0.0
    print(f"{'CPU seconds':42}{count // 10:8}{count:8}   ratio")
    for name in names or CPU:
        runs = [list(cpu_seconds(binary, CPU[name], size)) for size in (count // 10, count)]
        for step, few, many in zip(CPU[name], *runs, strict=True):
            print(f"{name + ': ' + step:42}{few:8.2f}{many:8.2f}{many / few:8.1f}", flush=True)
            worst = max(worst, many / few)
    sys.exit(worst > RATIO_MAX)


def memory(binary: str, count: int, names: list[str]) -> None:
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    print(f"{'bytes per item':22}{'running':>10}{'restarted':>10}")
    for name in names or MEMORY:
        step, items = MEMORY[name]
        steps = min(count, files // 3) if name == "idle-connection" else count
        with running(binary) as broker:
            broker.restart()
            before = broker.memory()
            repeat(broker, step, steps)
            grown = [broker.memory() - before]
            broker.restart()
            grown.append(broker.memory() - before)
        print(f"{name:22}" + "".join(f"{size / steps / items:10.0f}" for size in grown), flush=True)


def exhaust(broker: Broker, step: Step) -> int:
    """Repeats the step until the broker is short of memory for it. Returns the number of accepted steps."""
    for item in itertools.count():
        try:
            step(broker, f"item-{item:07}")
        except RejectedError as error:
            if error.args[0] not in REFUSALS:
                raise
            break
    return item


def leak(binary: str, limit_mib: int, names: list[str]) -> None:
    print(f"{'':22}{'accepted':>10}{'peak MiB':>10}{'restarted':>10}")
    runs = {name: [name] for name in LEAKS}
    runs["all"] = ["producer-state", "written-topic", "transactional-id", "acl", "streams-group"]
    for name in names or runs:
        with running(binary, limit_mib) as broker:
            count = sum(exhaust(broker, LEAKS[step]) for step in runs[name])
            peak = broker.memory("VmHWM")
            broker.restart()
            print(f"{name:22}{count:10}{peak >> 20:10}{broker.memory('VmHWM') >> 20:10}", flush=True)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["cpu", binary, *rest]:
            cpu(binary, int(rest[0]) if rest else 50_000, rest[1:])
        case ["memory", binary, *rest]:
            memory(binary, int(rest[0]) if rest else 20_000, rest[1:])
        case ["leak", binary, *rest]:
            leak(binary, int(rest[0]) if rest else 128, rest[1:])
        case _:
            sys.exit(__doc__)

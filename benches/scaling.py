#!/usr/bin/env python3
"""Runs the commands, HTTP routes, fixture calls and group types at a usual size and at ten times that. Linux only.

usage: benches/scaling.py BINARY [SIZE [SEED]]

SIZE (default 1,000) is the number of topics, groups, members, ACLs, users, schemas and transactions. There are 100
records and 100 offsets for each. The figures include the broker and the command. Exits with 1 if ten times the size
costs more than 13 times the CPU time, or if a command that streams takes more than twice the memory.
"""

import json
import os
import random
import shlex
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from state_cost import Broker

CPU_RATIO_MAX, MEMORY_RATIO_MAX = 13, 2
# Below this, background work hides the cost of an operation.
CPU_SECONDS_MIN = 0.005
OPTIONS = ("--test-control", "--schema-registry=127.0.0.1:0", "--override=checkpoint.interval.ms=3600000")


@dataclass
class Cost:
    cpu_seconds: float
    read_bytes: int
    peak_bytes: int
    streams: bool = False


def read_bytes(pid: int) -> int:
    return int(Path(f"/proc/{pid}/io").read_text().split()[1])


class Run:
    """A broker of one size, and the costs of the operations on it."""

    def __init__(self, binary: str, size: int, seed: int, stack: ExitStack) -> None:
        self.binary, self.size, self.random = binary, size, random.Random(seed)
        self.directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.broker = Broker(binary, str(self.directory / "data"), stack, None, OPTIONS)
        self.names = [f"{self.random.getrandbits(32):08x}-{index}" for index in range(size)]
        self.costs: dict[str, Cost] = {}

    def measure(self, name: str, work: Callable[[], object]) -> Cost:
        """Counts what the broker spends on `work`."""
        pid = self.broker.process.pid
        Path(f"/proc/{pid}/clear_refs").write_text("5")
        cpu, read, memory = self.broker.cpu(), read_bytes(pid), self.broker.memory("VmRSS")
        work()
        growth = self.broker.memory("VmHWM") - memory
        self.costs[name] = Cost(self.broker.cpu() - cpu, read_bytes(pid) - read, max(growth, 0))
        return self.costs[name]

    def for_each(self, name: str, step: Callable[[str], object]) -> None:
        self.measure(name, lambda: [step(item) for item in self.names])

    def execute(self, line: str, stdin: str, stdout: str) -> Cost:
        """Runs a command under time(1), because a child of this process would inherit its peak memory."""
        addresses = {"BROKER": f"-b {self.broker.ready['bootstrap']}", "HTTP": f"--http {self.broker.ready['http']}"}
        words = shlex.split(" ".join(addresses.get(word, word) for word in line.split()))
        command = ["time", "--format=%M", "--output=peak", self.binary, *words]
        with (self.directory / stdin).open("rb") as source, (self.directory / stdout).open("wb") as target:
            with (self.directory / "errors").open("wb") as errors:
                process = subprocess.Popen(command, cwd=self.directory, stdin=source, stdout=target, stderr=errors)
            os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
            read = read_bytes(process.pid)
            _, process.returncode, usage = os.wait4(process.pid, 0)
        if process.returncode:
            sys.exit(f"{line}: {(self.directory / 'errors').read_text()[-1000:]}")
        return Cost(usage.ru_utime + usage.ru_stime, read, 1024 * int((self.directory / "peak").read_text()))

    def command(self, line: str, stdin: str = os.devnull, stdout: str = os.devnull, streams: bool = False) -> None:
        """The peak memory is the command's own."""
        name = line.replace(" BROKER", "").replace(" HTTP", "")
        own: list[Cost] = []
        served = Cost(0, 0, 0)
        if self.broker.process.poll() is None:
            served = self.measure(name, lambda: own.append(self.execute(line, stdin, stdout)))
        else:
            own.append(self.execute(line, stdin, stdout))
        cpu, read = own[0].cpu_seconds + served.cpu_seconds, own[0].read_bytes + served.read_bytes
        self.costs[name] = Cost(cpu, read, own[0].peak_bytes, streams)

    def request(self, line: str, body: object = None, server: str = "http") -> None:
        method, path = line.split()
        address = self.broker.ready[server].removeprefix("http://")
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"http://{address}{path}", data, {"Content-Type": "application/json"})
        request.method = method
        try:
            with urllib.request.urlopen(request) as response:
                while response.read(1 << 20):
                    pass
        except urllib.error.HTTPError as error:
            sys.exit(f"{line}: {error.read().decode()}")

    def route(self, line: str, body: object = None, server: str = "http") -> None:
        self.measure(line, lambda: self.request(line, body, server))


def register_schema(run: Run, name: str) -> None:
    schema = {"type": "record", "name": "Order", "fields": [{"name": f"field_{name.replace('-', '_')}", "type": "int"}]}
    run.request(f"POST /subjects/{name}/versions", {"schema": json.dumps(schema)}, "schema_registry")


def fill(run: Run) -> None:
    broker = run.broker
    broker.create_topic("t", 10)
    broker.create_topic("wide", 100)
    broker.create_topic("orders", 4)
    # This is the slowest step. Later, the periodic sampling of all groups would count for it.
    run.for_each("register schemas", partial(register_schema, run))
    run.for_each("create topics", broker.create_topic)
    run.for_each("write to each topic", broker.produce)
    run.for_each("commit 100 offsets per group", lambda name: broker.commit(f"simple-{name}", "wide", 100))
    run.for_each("commit to one group", lambda name: broker.commit("billing", name))
    run.for_each("join classic groups", lambda name: broker.join_classic(f"classic-{name}"))
    joins: dict[str, Callable[[str, str], None]] = {
        "consumer": broker.join_consumer,
        "share": broker.join_share,
        "streams": broker.join_streams,
    }
    for kind, join in joins.items():
        run.measure(f"join {kind} groups", lambda: [join(f"{kind}-{name}", "") for name in run.names])  # noqa: B023
        # A share group has at most 200 members.
        members = run.names[: run.size // 50] if kind == "share" else run.names
        run.measure(f"join one {kind} group", lambda: [join(kind, name) for name in members])  # noqa: B023
    run.for_each("create ACLs", lambda name: broker.create_acl(name, name))
    run.for_each("create users", broker.upsert_user)
    run.for_each("set quotas", lambda name: broker.alter_quota(name, 1e9))
    run.for_each("create transactional ids", broker.init_producer)
    with (run.directory / "records").open("w") as records:
        for _ in range(100 * run.size):
            records.write(f"{run.random.randrange(run.size)}:{run.random.randbytes(50).hex()}\n")


def online_commands(run: Run) -> None:
    run.command("produce orders -K : BROKER", stdin="records", streams=True)
    for options in ["", "--json", "--last 10", "--group reader"]:
        run.command(f"consume orders {options} BROKER", streams=True)
    run.command("groups export-offsets billing BROKER", stdout="billing.csv")
    for line in [
        "topics list",
        "topics describe",
        "groups list",
        "groups consumer --describe --all-groups",
        "groups consumer --describe --all-groups --output json",
        "groups describe billing",
        "groups describe streams --members",
        "groups import-offsets billing.csv --group imported",
        "groups copy-offsets --from billing --to copied",
        "groups reset-offsets copied --to-earliest --execute",
        "groups delete imported",
        "transactions list",
        "configs describe --entity-type topics",
        "acls list",
        "users list",
    ]:
        run.command(f"{line} BROKER")
    for line in ["explain billing", "explain consumer", "explain share", "explain streams", "history", "top --once"]:
        run.command(f"{line} HTTP")
    run.command("health HTTP")
    run.command("backup backups --max-rate 0 --data-dir data")
    run.command("backup - --max-rate 0 --data-dir data")
    run.command("restore backups --topic orders --as restored BROKER")


def routes(run: Run) -> None:
    for path in [
        "/metrics",
        "/history",
        "/groups/streams/explain",
        "/groups/reader/wait?for=caught-up",
        "/topics/orders/wait?records=1",
        "/api/server",
        "/api/groups",
        "/api/group?id=streams",
        "/api/topics",
        "/api/topic?name=orders",
        "/api/browse?topic=orders",
        "/api/acls",
        "/api/users",
        "/api/subjects",
        "/test/v1/groups/streams/members",
        "/test/v1/groups/billing/offsets",
    ]:
        run.route(f"GET {path}")
    for path in ["/subjects", "/schemas"]:
        run.route(f"GET {path}", server="schema_registry")
    run.route("POST /test/v1/topics", {"topic": "fixture:1:cleanup.policy=compact"})
    records = [{"key": name, "value": name} for name in run.names]
    run.route("POST /test/v1/topics/fixture/records", {"records": records})
    run.route("GET /test/v1/topics/fixture/records")
    run.route("POST /test/v1/topics/fixture/compact", {})
    run.route("POST /test/v1/groups/copied/offsets", {"topic": "fixture", "partition": 0, "offset": 1})
    run.route("POST /test/v1/report", {"groups": ["billing", "streams"], "topics": ["fixture"]})
    run.route("DELETE /test/v1/topics/fixture")
    run.route("POST /test/v1/clock", {"advance_ms": 1000})


def restarts(run: Run) -> None:
    broker = run.broker
    broker.connect()
    broker.producer = -1
    for name, stop in [("graceful stop", subprocess.Popen.terminate), ("kill -9", subprocess.Popen.kill)]:
        for topic in run.names:
            broker.produce(topic)
        stop(broker.process)
        broker.process.wait()
        broker.start()
        cost = Cost(broker.cpu(), read_bytes(broker.process.pid), broker.memory("VmHWM"))
        run.costs[f"start after {name}"] = cost
    run.command("consume orders --last 1 BROKER", streams=True)
    run.route("POST /test/v1/snapshots/saved", {})
    run.route("POST /test/v1/reset", {})
    run.route("POST /test/v1/snapshots/saved/restore", {})
    broker.process.terminate()
    broker.process.wait()


def offline_commands(run: Run) -> None:
    run.command("dump data", stdout="dump")
    for line in ["inspect data", "verify data", "verify backups", "repair data --from backups", "compact data"]:
        run.command(line)
    run.command("restore dump from-dump")
    run.command("restore backups from-backup")


def main() -> int:
    if not 2 <= len(sys.argv) <= 4:
        sys.exit(__doc__)
    binary = str(Path(sys.argv[1]).resolve())
    size = int(sys.argv[2]) if len(sys.argv) > 2 else 1000
    seed = int(sys.argv[3]) if len(sys.argv) > 3 else 1
    results = []
    for count in (size, 10 * size):
        started = time.monotonic()
        with ExitStack() as stack:
            run = Run(binary, count, seed, stack)
            for part in (fill, online_commands, routes, restarts, offline_commands):
                part(run)
        results.append(run.costs)
        print(f"size {count} took {time.monotonic() - started:.0f} s", file=sys.stderr)

    print("| Operation | CPU, ms | Ratio | Read, MB | Peak memory, MiB |\n|---|--:|--:|--:|--:|")
    misses = 0
    for (name, small), large in zip(results[0].items(), results[1].values(), strict=True):
        ratio = large.cpu_seconds / max(small.cpu_seconds, CPU_SECONDS_MIN)
        is_miss = ratio > CPU_RATIO_MAX or (small.streams and large.peak_bytes > MEMORY_RATIO_MAX * small.peak_bytes)
        misses += is_miss
        cells = [
            f"**{name}**" if is_miss else name,
            f"{1e3 * small.cpu_seconds:.0f}, {1e3 * large.cpu_seconds:.0f}",
            f"{ratio:.1f}",
            f"{small.read_bytes / 1e6:.1f}, {large.read_bytes / 1e6:.1f}",
            f"{small.peak_bytes >> 20}, {large.peak_bytes >> 20}",
        ]
        print(f"| {' | '.join(cells)} |")
    return 1 if misses else 0


if __name__ == "__main__":
    sys.exit(main())

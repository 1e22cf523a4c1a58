#!/usr/bin/env python3
"""An exactly-once Streams application over SASL_SSL under ACLs, beside connections that are idle, slow or nonsense.

    benches/crowd.py PROGRAM SECONDS

Starts a server of its own on loopback. Needs Linux, openssl, and what `cargo test --test interop` has built.
"""

import asyncio
import json
import os
import random
import resource
import socket
import ssl
import struct
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections import Counter, deque
from collections.abc import AsyncIterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import asynccontextmanager, suppress
from pathlib import Path

IDLE, SLOW, NONSENSE_PER_SECOND = 5000, 200, 1000
TESTS = Path(__file__).resolve().parent.parent / "tests"
JARS = TESTS / "interop/java/target"
JAVA = ["java", "-Xmx256m", "-Djava.io.tmpdir=.", "-cp", f"{JARS}/classes:{JARS}/client-4.4.0/*:{JARS}/lib/*"]
SERVER = """listeners=SASL_SSL://127.0.0.1:0,PLAINTEXT://127.0.0.1:0
http.listen=127.0.0.1:0
ssl.keystore.location=server.pem
sasl.enabled.mechanisms=PLAIN
sasl.jaas.config=PlainLoginModule required user_app=secret;
authorizer.class.name=StandardAuthorizer
super.users=User:ANONYMOUS
"""
APPLICATION = """security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=ca.crt
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=app password=secret;
"""

Link = tuple[asyncio.StreamReader, asyncio.StreamWriter]


async def ask(link: Link, api: int, version: int, body: bytes) -> int:
    """The error code of an answer that begins with one."""
    reader, writer = link
    writer.write(struct.pack(">ihhih", 10 + len(body), api, version, 1, -1) + body)
    answer = await reader.readexactly(int.from_bytes(await reader.readexactly(4), "big"))
    return int.from_bytes(answer[4:6], "big")


async def log_in(link: Link) -> None:
    assert await ask(link, 17, 1, b"\0\x05PLAIN") == 0
    assert await ask(link, 36, 1, b"\0\0\0\x0b\0app\0secret") == 0


class Crowd:
    """All come from the application's address. Half of the idle and slow ones log in; who is closed comes again."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.tls = ssl.create_default_context(cafile="ca.crt")
        self.made: Counter[str] = Counter()

    @asynccontextmanager
    async def link(self, kind: str, has_tls: bool) -> AsyncIterator[Link]:
        link = await asyncio.open_connection("127.0.0.1", self.port, ssl=self.tls if has_tls else None)
        self.made[kind] += 1
        try:
            yield link
        finally:
            link[1].transport.abort()

    async def linger(self, kind: str, is_user: bool) -> None:
        await asyncio.sleep(random.uniform(0, 20))
        while True:
            with suppress(OSError, EOFError):
                async with self.link(kind, is_user) as link:
                    if is_user:
                        await log_in(link)
                    if kind == "idle":
                        await link[0].read()
                        continue
                    # The beginning of a Metadata request, or of a TLS record.
                    for byte in (b"\0\0\x20\0\0\x03" if is_user else b"\x16\x03\x01\x20\0") + bytes(999):
                        link[1].write(bytes([byte]))
                        await link[1].drain()
                        await asyncio.sleep(1)

    async def babble(self) -> None:
        """Nonsense behind a handshake."""
        while True:
            with suppress(OSError):
                async with self.link("nonsense in TLS", True) as (_, writer):
                    writer.write(random.randbytes(400))
                    await asyncio.sleep(0.05)

    async def probe(self, seconds: int) -> list[float]:
        """Heartbeats for the application's group, timed at the client. The coordinator knows no such member."""
        round_trips, end = [], time.monotonic() + seconds
        async with self.link("probe", True) as link:
            await log_in(link)
            while (begun := time.monotonic()) < end:
                assert await ask(link, 12, 0, b"\0\x05words\0\0\0\x01\0\x01m") == 25
                round_trips.append(time.monotonic() - begun)
                await asyncio.sleep(0.05)
        return round_trips

    async def run(self, seconds: int) -> None:
        async with asyncio.TaskGroup() as group:
            kinds = ["idle"] * IDLE + ["slow"] * SLOW
            tasks = [group.create_task(self.linger(kind, number % 2 == 0)) for number, kind in enumerate(kinds)]
            tasks.append(group.create_task(self.babble()))
            await asyncio.sleep(seconds)
            for task in tasks:
                task.cancel()


def probe(port: int, seconds: int) -> list[float]:
    return asyncio.run(Crowd(port).probe(seconds))


def flood(port: int, seconds: int) -> int:
    """How many connections have sent their nonsense in time."""
    begun, count = time.monotonic(), 0
    links: deque[socket.socket] = deque()
    while (passed := time.monotonic() - begun) < seconds:
        if count > passed * NONSENSE_PER_SECOND:
            time.sleep(0.005)
            continue
        links.append(socket.create_connection(("127.0.0.1", port)))
        links[-1].send(random.randbytes(random.randint(8, 400)))
        count += 1
        if len(links) > 200:
            links.popleft().close()
    return count


def sockets(pid: int) -> int:
    return sum(file.is_socket() for file in Path(f"/proc/{pid}/fd").iterdir())


def measure(ready_line: bytes, seconds: int) -> bool:
    ready = json.loads(ready_line)
    secured, plain = ready["listeners"]
    sockets_before = sockets(ready["pid"])
    Path("app.properties").write_text(f"{APPLICATION}bootstrap.servers={secured}")
    subprocess.run([*JAVA, "streamkeeper.Grant", plain, "words", "app"], check=True)
    # It writes at most 500 lines a second, so it outlasts the crowd.
    count = [*JAVA, "streamkeeper.WordCount", plain, "words", "exactly_once_v2", str(seconds * 500), "app.properties"]
    crowd = Crowd(int(secured.rpartition(":")[2]))
    with subprocess.Popen(count, stdout=subprocess.PIPE) as application:
        assert application.stdout
        assert application.stdout.readline() == b"STARTED\n"
        # In processes of their own, so that the crowd's work is not in the measured times.
        with ProcessPoolExecutor(2) as others:
            probing, flooding = others.submit(probe, crowd.port, seconds), others.submit(flood, crowd.port, seconds)
            asyncio.run(crowd.run(seconds))
        application.communicate()
    time.sleep(2)
    left = sockets(ready["pid"]) - sockets_before
    with urllib.request.urlopen(f"http://{ready['http']}/metrics") as answer:
        lines = answer.read().decode().splitlines()
    buckets = [line for line in lines if 'request_duration_seconds_bucket{api="StreamsGroupHeartbeat"' in line]
    counts = {float(line.split('"')[3]): int(line.split()[1]) for line in buckets}
    own_p99 = min(bound for bound, count in counts.items() if count >= 0.99 * max(counts.values()))
    trips = sorted(probing.result())
    p99 = trips[len(trips) * 99 // 100]
    peak_kib = int(Path(f"/proc/{ready['pid']}/status").read_text().partition("VmHWM:")[2].split()[0])
    was_all = crowd.made["idle"] >= IDLE and flooding.result() >= 0.98 * seconds * NONSENSE_PER_SECOND
    print(f"connections made: {dict(crowd.made)}, {flooding.result()} of nonsense; as many as planned: {was_all}")
    print(f"each word counted once: {application.returncode == 0}")
    print(f"{max(counts.values())} heartbeats of the application, in the server: p99 under {own_p99 * 1000:g} ms")
    print(f"{len(trips)} heartbeats at a client: p99 {p99 * 1000:.0f} ms, slowest {trips[-1] * 1000:.0f} ms")
    print(f"peak memory: {peak_kib // 1024} MiB; sockets left open: {left}")
    return was_all and application.returncode == 0 and max(p99, own_p99) < 1 and left == 0


def main(program: Path, seconds: int) -> bool:
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        subprocess.run([TESTS / "support/secrets", "."], check=True)
        Path("server.properties").write_text(SERVER)
        serve = [str(program), "serve", "--dev", "--config", "server.properties", "--until-stdin-ends"]
        with subprocess.Popen(serve, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
            assert server.stdout
            return measure(server.stdout.readline(), seconds)


if __name__ == "__main__":
    if len(sys.argv) != 3 or not sys.argv[2].isdigit():
        sys.exit(__doc__)
    sys.exit(0 if main(Path(sys.argv[1]).resolve(), int(sys.argv[2])) else 1)

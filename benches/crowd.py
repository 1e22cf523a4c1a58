#!/usr/bin/env python3
"""Runs an exactly-once Streams application with SASL_SSL and ACLs, alongside idle, slow and garbage connections.

    benches/crowd.py BINARY SECONDS

Starts its own server on loopback. Needs Linux and openssl. Run `cargo test --test interop` first to build the classes.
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

IDLE, SLOW, GARBAGE_PER_SECOND = 5000, 200, 1000
TESTS = Path(__file__).resolve().parent.parent / "tests"
JARS = TESTS / "interop/java/target"
JAVA = ["java", "-Xmx256m", "-Djava.io.tmpdir=.", "-cp", f"{JARS}/classes:{JARS}/client-4.4.0/*:{JARS}/lib/*"]
SERVER = """listeners=SASL_SSL://127.0.0.1:0,PLAINTEXT://127.0.0.1:0
http.listen=127.0.0.1:0
ssl.keystore.location=server.pem
sasl.enabled.mechanisms=PLAIN
sasl.jaas.config=PlainLoginModule required user_app=secret;
authorizer.class.name=StandardAuthorizer
http.anonymous.enable=true
super.users=User:ANONYMOUS
"""
APPLICATION = """security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=ca.crt
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=app password=secret;
"""

Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


async def request(connection: Connection, api: int, version: int, body: bytes) -> int:
    """Sends a request and returns the error code, which must be the first field of the response."""
    reader, writer = connection
    writer.write(struct.pack(">ihhih", 10 + len(body), api, version, 1, -1) + body)
    response = await reader.readexactly(int.from_bytes(await reader.readexactly(4), "big"))
    return int.from_bytes(response[4:6], "big")


async def authenticate(connection: Connection) -> None:
    assert await request(connection, 17, 1, b"\0\x05PLAIN") == 0
    assert await request(connection, 36, 1, b"\0\0\0\x0b\0app\0secret") == 0


class Crowd:
    """The background connections, all from the application's IP address.

    Half of the idle and slow clients authenticate. A client reconnects when the server closes its connection.
    """

    def __init__(self, port: int) -> None:
        self.port = port
        self.tls = ssl.create_default_context(cafile="ca.crt")
        self.opened: Counter[str] = Counter()

    @asynccontextmanager
    async def connect(self, kind: str, has_tls: bool) -> AsyncIterator[Connection]:
        connection = await asyncio.open_connection("127.0.0.1", self.port, ssl=self.tls if has_tls else None)
        self.opened[kind] += 1
        try:
            yield connection
        finally:
            connection[1].transport.abort()

    async def hold_connection(self, kind: str, authenticates: bool) -> None:
        await asyncio.sleep(random.uniform(0, 20))
        while True:
            with suppress(OSError, EOFError):
                async with self.connect(kind, authenticates) as connection:
                    if authenticates:
                        await authenticate(connection)
                    if kind == "idle":
                        await connection[0].read()
                        continue
                    # Send the start of a Metadata request or of a TLS record, one byte per second.
                    for byte in (b"\0\0\x20\0\0\x03" if authenticates else b"\x16\x03\x01\x20\0") + bytes(999):
                        connection[1].write(bytes([byte]))
                        await connection[1].drain()
                        await asyncio.sleep(1)

    async def send_garbage(self) -> None:
        """Repeatedly completes a TLS handshake and then sends random bytes."""
        while True:
            with suppress(OSError):
                async with self.connect("garbage in TLS", True) as (_, writer):
                    writer.write(random.randbytes(400))
                    await asyncio.sleep(0.05)

    async def probe(self, seconds: int) -> list[float]:
        """Returns the round-trip times of heartbeats sent to the application's group with an unknown member id."""
        round_trips, end = [], time.monotonic() + seconds
        async with self.connect("probe", True) as connection:
            await authenticate(connection)
            while (start := time.monotonic()) < end:
                assert await request(connection, 12, 0, b"\0\x05words\0\0\0\x01\0\x01m") == 25
                round_trips.append(time.monotonic() - start)
                await asyncio.sleep(0.05)
        return round_trips

    async def run(self, seconds: int) -> None:
        async with asyncio.TaskGroup() as group:
            kinds = ["idle"] * IDLE + ["slow"] * SLOW
            tasks = [
                group.create_task(self.hold_connection(kind, number % 2 == 0)) for number, kind in enumerate(kinds)
            ]
            tasks.append(group.create_task(self.send_garbage()))
            await asyncio.sleep(seconds)
            for task in tasks:
                task.cancel()


def probe(port: int, seconds: int) -> list[float]:
    return asyncio.run(Crowd(port).probe(seconds))


def flood(port: int, seconds: int) -> int:
    """Opens connections at a fixed rate and sends random bytes on each. Returns how many it opened."""
    start, count = time.monotonic(), 0
    connections: deque[socket.socket] = deque()
    while (elapsed := time.monotonic() - start) < seconds:
        if count > elapsed * GARBAGE_PER_SECOND:
            time.sleep(0.005)
            continue
        connections.append(socket.create_connection(("127.0.0.1", port)))
        connections[-1].send(random.randbytes(random.randint(8, 400)))
        count += 1
        if len(connections) > 200:
            connections.popleft().close()
    return count


def sockets(pid: int) -> int:
    return sum(file.is_socket() for file in Path(f"/proc/{pid}/fd").iterdir())


def measure(ready_line: bytes, seconds: int) -> bool:
    ready = json.loads(ready_line)
    secured, plain = ready["listeners"]
    sockets_before = sockets(ready["pid"])
    Path("app.properties").write_text(f"{APPLICATION}bootstrap.servers={secured}")
    subprocess.run([*JAVA, "streamkeeper.Grant", plain, "words", "app"], check=True)
    # The application writes at most 500 lines per second, so it runs longer than the background load.
    count = [*JAVA, "streamkeeper.WordCount", plain, "words", "exactly_once_v2", str(seconds * 500), "app.properties"]
    crowd = Crowd(int(secured.rpartition(":")[2]))
    with subprocess.Popen(count, stdout=subprocess.PIPE) as application:
        assert application.stdout
        assert application.stdout.readline() == b"STARTED\n"
        # Use separate processes, so that the background load's event loop does not inflate the measured times.
        with ProcessPoolExecutor(2) as pool:
            probing, flooding = pool.submit(probe, crowd.port, seconds), pool.submit(flood, crowd.port, seconds)
            asyncio.run(crowd.run(seconds))
        application.communicate()
    time.sleep(2)
    left = sockets(ready["pid"]) - sockets_before
    with urllib.request.urlopen(f"http://{ready['http']}/metrics") as response:
        lines = response.read().decode().splitlines()
    buckets = [line for line in lines if 'request_duration_seconds_bucket{api="StreamsGroupHeartbeat"' in line]
    counts = {float(line.split('"')[3]): int(line.split()[1]) for line in buckets}
    server_p99 = min(bound for bound, count in counts.items() if count >= 0.99 * max(counts.values()))
    trips = sorted(probing.result())
    p99 = trips[len(trips) * 99 // 100]
    peak_kib = int(Path(f"/proc/{ready['pid']}/status").read_text().partition("VmHWM:")[2].split()[0])
    reached_target = crowd.opened["idle"] >= IDLE and flooding.result() >= 0.98 * seconds * GARBAGE_PER_SECOND
    print(f"connections: {dict(crowd.opened)}, {flooding.result()} garbage; target reached: {reached_target}")
    print(f"each word counted once: {application.returncode == 0}")
    print(f"{max(counts.values())} application heartbeats, server-side: p99 under {server_p99 * 1000:g} ms")
    print(f"{len(trips)} probe heartbeats, client-side: p99 {p99 * 1000:.0f} ms, slowest {trips[-1] * 1000:.0f} ms")
    print(f"peak memory: {peak_kib // 1024} MiB; sockets left open: {left}")
    return reached_target and application.returncode == 0 and max(p99, server_p99) < 1 and left == 0


def main(binary: Path, seconds: int) -> bool:
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        subprocess.run([TESTS / "support/secrets", "."], check=True)
        Path("server.properties").write_text(SERVER)
        serve = [str(binary), "serve", "--dev", "--config", "server.properties", "--until-stdin-ends"]
        with subprocess.Popen(serve, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
            assert server.stdout
            return measure(server.stdout.readline(), seconds)


if __name__ == "__main__":
    if len(sys.argv) != 3 or not sys.argv[2].isdigit():
        sys.exit(__doc__)
    sys.exit(0 if main(Path(sys.argv[1]).resolve(), int(sys.argv[2])) else 1)

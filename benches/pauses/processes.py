"""Starts the brokers and other processes. Each one is killed when its `ExitStack` closes."""

import os
import shutil
import socket
import subprocess
import time
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
FIRST_PORT = 28200


def new_directory(name: str) -> Path:
    """Returns an empty directory for the logs and data of a run."""
    directory = ROOT / "target/pauses" / name
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    return directory


def launch(stack: ExitStack, command: Sequence[str | Path], log: Path) -> subprocess.Popen[str]:
    with log.open("a") as stderr:
        process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=stderr, text=True)
    stack.callback(process.wait)
    stack.callback(process.kill)
    return process


def start_streamkeeper(
    stack: ExitStack, directory: Path, binary: str, arguments: Sequence[str], http: str = "127.0.0.1:0"
) -> subprocess.Popen[str]:
    command = [binary, "serve", f"--data-dir={directory}/data", f"--http={http}", *arguments]
    broker = launch(stack, command, directory / "broker.log")
    assert broker.stdout
    if not broker.stdout.readline():
        raise RuntimeError(f"{binary} did not start; see {directory}/broker.log")
    return broker


def start_kafka(
    stack: ExitStack, directory: Path, port: int, version: str = "4.4.0", count: int = 1, settings: Sequence[str] = ()
) -> list[subprocess.Popen[bytes]]:
    """Each broker listens on three ports, from `port` on."""
    # Replaces the script's JVM options, which turn the optimizing compiler off.
    os.environ.setdefault("KAFKA_JVM", "-Xmx512m")
    brokers = []
    for number in range(count):
        arguments = [version, f"{directory}/kafka-{number}", str(number), str(count), str(port), *settings]
        with (directory / "broker.log").open("a") as log:
            brokers.append(subprocess.Popen([f"{ROOT}/tests/interop/kafka/start", *arguments], stdout=log, stderr=log))
        stack.callback(brokers[-1].wait)
        stack.callback(brokers[-1].kill)
    while all(broker.poll() is None for broker in brokers):
        with suppress(ConnectionRefusedError), socket.create_connection(("127.0.0.1", port)):
            return brokers
        time.sleep(0.2)
    raise RuntimeError(f"Kafka did not start; see {directory}/broker.log")

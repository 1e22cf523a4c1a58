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


def start_kafka(stack: ExitStack, directory: Path, port: int) -> None:
    """Kafka also listens on the next two ports."""
    # Replaces the script's JVM options, which turn the optimizing compiler off.
    os.environ.setdefault("KAFKA_JVM", "-Xmx512m")
    with (directory / "broker.log").open("w") as log:
        command = [f"{ROOT}/tests/interop/kafka/start", "4.4.0", str(directory), "0", "1", str(port)]
        broker = subprocess.Popen(command, stdout=log, stderr=log)
    stack.callback(broker.wait)
    stack.callback(broker.kill)
    while broker.poll() is None:
        with suppress(ConnectionRefusedError), socket.create_connection(("127.0.0.1", port)):
            return
        time.sleep(0.2)
    raise RuntimeError(f"Kafka did not start; see {directory}/broker.log")

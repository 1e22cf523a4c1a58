"""Server startup and shutdown."""

from __future__ import annotations

import json
import os
import re
import socket
import subprocess
import sys
import time
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

import pytest
from confluent_kafka import Producer

from streamkeeper import Streamkeeper, StreamkeeperError


def is_open(address: str) -> bool:
    host, port = address.split(":")
    with socket.socket() as client:
        return client.connect_ex((host, int(port))) == 0


@pytest.fixture
def temporary_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The directory in which servers create their data directories."""
    for name in ("TMPDIR", "TMP"):
        monkeypatch.setenv(name, str(tmp_path))
    return tmp_path


def test_stop_deletes_the_data(temporary_directory: Path) -> None:
    with Streamkeeper(["orders"]):
        assert any(temporary_directory.iterdir())
    assert not any(temporary_directory.iterdir())


def test_server_exits_when_test_process_is_killed(temporary_directory: Path) -> None:
    # Some CI servers run tests under nohup.
    nohup = [] if os.name == "nt" else ["nohup"]
    code = "import streamkeeper, time; print(streamkeeper.Streamkeeper().start().bootstrap, flush=True); time.sleep(60)"
    with subprocess.Popen([*nohup, sys.executable, "-c", code], stdout=subprocess.PIPE, text=True) as tests:
        assert tests.stdout is not None
        address = tests.stdout.readline().strip()
        assert is_open(address)
        tests.kill()
    deadline = time.monotonic() + 60
    while is_open(address) or any(temporary_directory.iterdir()):
        assert time.monotonic() < deadline
        time.sleep(0.01)


def test_client_can_start_before_server() -> None:
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        address = "{}:{}".format(*free.getsockname())
    producer = Producer({"bootstrap.servers": address})
    producer.produce("orders", "early")
    assert producer.flush(0.5) == 1
    with Streamkeeper(listen=address) as server:
        assert server.bootstrap == address
        assert producer.flush(10) == 0
    assert not is_open(address)


def test_startup_errors_report_the_cause(monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = "{}:{}".format(*taken.getsockname())
        with pytest.raises(StreamkeeperError, match=f"{re.escape(address)}.*(in use|os error 10048)"):
            Streamkeeper(listen=address).start()
    with pytest.raises(StreamkeeperError, match="Invalid value x for configuration num"):
        Streamkeeper(settings={"num.partitions": "x"}).start()
    with pytest.raises(StreamkeeperError, match="has not been started"):
        Streamkeeper().reset()
    monkeypatch.setenv("STREAMKEEPER_BINARY", "/nowhere/streamkeeper")
    with pytest.raises(StreamkeeperError, match="no program '/nowhere/streamkeeper'"):
        Streamkeeper().start()
    monkeypatch.delenv("STREAMKEEPER_BINARY")
    monkeypatch.setenv("PATH", "/nowhere")
    with pytest.raises(StreamkeeperError, match="no program 'streamkeeper': `cargo install"):
        Streamkeeper().start()


def test_schema_registry_is_served_on_request(streamkeeper: Streamkeeper) -> None:
    with pytest.raises(StreamkeeperError, match="pass schema_registry=True"):
        _ = streamkeeper.schema_registry_url
    with Streamkeeper(schema_registry=True) as server:

        def call(method: str, path: str, body: str | None = None) -> object:
            with closing(HTTPConnection(server.schema_registry_url.removeprefix("http://"))) as connection:
                connection.request(method, path, body, {"Content-Type": "application/json"})
                return json.load(connection.getresponse())

        call("POST", "/subjects/orders-value/versions", json.dumps({"schema": '"string"'}))
        assert call("GET", "/subjects") == ["orders-value"]
        server.reset()
        assert call("GET", "/subjects") == []


def test_a_wait_outlasts_the_default_socket_timeout(streamkeeper: Streamkeeper) -> None:
    socket.setdefaulttimeout(0.01)
    try:
        with pytest.raises(TimeoutError, match="orders"):
            streamkeeper.wait_for_records("orders", 1, timeout=0.2)
    finally:
        socket.setdefaulttimeout(None)

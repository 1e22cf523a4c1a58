"""A pytest session that `streamkeeper chaos` repeats. These tests play the part of the command."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs fork, /proc and a subreaper")

SUITE = """
import atexit, ctypes.util, os, random
import confluent_kafka
from streamkeeper import Streamkeeper

ctypes.util.find_library("c")
random.seed(7)
servers = []
atexit.register(lambda: print("servers at exit:", len(servers)))

def test_it(streamkeeper, tmp_path):
    servers.append(Streamkeeper().start())
    (tmp_path / "new").mkdir()
    assert random.random() == random.Random(7).random()
    assert not os.path.exists("next-2")
"""


@contextmanager
def session(directory: Path, suite: str, *options: str) -> Iterator[subprocess.Popen[bytes]]:
    (directory / "test_it.py").write_text(suite)
    variables = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    variables["STREAMKEEPER_CHAOS_DIR"] = str(directory)
    command = [sys.executable, "-m", "pytest", *options]
    with (directory / "log").open("w") as log:
        process = subprocess.Popen(command, cwd=directory, env=variables, stdout=log, stderr=log)
    with process:
        try:
            yield process
        finally:
            (directory / "repeat").unlink(missing_ok=True)


def result_of_round(directory: Path, number: int) -> str:
    deadline = time.monotonic() + 60
    while not (files := list(directory.glob(f"*ed-{number}"))):
        assert time.monotonic() < deadline, (directory / "log").read_text()
        time.sleep(0.01)
    return files[0].name


def test_a_session_runs_once_by_default(tmp_path: Path) -> None:
    with session(tmp_path, SUITE) as process:
        assert process.wait(60) == 0
    assert len(list(tmp_path.glob("runner-*"))) == 1
    assert not (tmp_path / "passed-1").exists()


def test_rounds_share_no_state(tmp_path: Path) -> None:
    (tmp_path / "repeat").touch()
    with session(tmp_path, SUITE):
        assert result_of_round(tmp_path, 1) == "passed-1"
        (tmp_path / "next-1").touch()
        assert result_of_round(tmp_path, 2) == "passed-2"
        (tmp_path / "next-2").touch()
        assert result_of_round(tmp_path, 3) == "failed-3"
        log = (tmp_path / "log").read_text()
    assert [log.count(text) for text in ("1 passed", "FAILED test_it.py", "servers at exit: 1")] == [2, 1, 3]
    assert (tmp_path / "log").read_text() == log


def test_a_leftover_process_fails_the_round(tmp_path: Path) -> None:
    (tmp_path / "repeat").touch()
    suite = "import os\ndef test_it(): os.system('while [ -e repeat ]; do sleep 0.1; done &')"
    with session(tmp_path, suite) as process:
        assert process.wait(60) == 1
    assert result_of_round(tmp_path, 1) == "failed-1"


@pytest.mark.parametrize(
    ("code", "workers", "reason"),
    [
        ("", 1, "uses xdist"),
        ("import streamkeeper; server = streamkeeper.Streamkeeper().start()", 0, "thread running"),
        ("import confluent_kafka; producer = confluent_kafka.Producer({})", 0, "thread running"),
        ("import tempfile; tempfile.mkdtemp(dir='.')", 0, "os.mkdir"),
        ("import sqlite3; sqlite3.connect('orders').close()", 0, "sqlite3.connect orders"),
        ("open('orders', 'w').close()", 0, "open orders"),
        ("import os; pipe = os.pipe()", 0, "file or socket open"),
    ],
)
def test_shared_state_prevents_repetition(tmp_path: Path, code: str, workers: int, reason: str) -> None:
    (tmp_path / "conftest.py").write_text(code)
    with session(tmp_path, "def test_it(): pass", f"-n{workers}") as process:
        assert process.wait(60) == 0
    assert not list(tmp_path.glob("runner-*"))
    assert reason in (tmp_path / "log").read_text()

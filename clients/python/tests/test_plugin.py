"""What the pytest plugin reports to the broker, and tests that run at the same time."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from streamkeeper import Streamkeeper, StreamkeeperError, pytest_plugin

SPY = """
from streamkeeper import Streamkeeper

send = Streamkeeper._request

def spy(self, method, path, body=None, **options):
    response = send(self, method, path, body, **options)
    event = {"reset": "reset", "tests": "{name}", "end": "{outcome}", "topics": "app"}.get(path.split("/")[-1])
    if event:
        with open("events", "a") as events:
            print(event.format(**body or {}), file=events)
    return response

Streamkeeper._request = spy
"""

SUITE = """
import pytest
from streamkeeper import Streamkeeper

@pytest.fixture
def app(streamkeeper):
    streamkeeper.create_topic("orders")

@pytest.fixture
def broken_setup(app):
    raise OSError

@pytest.fixture
def broken_teardown(app):
    yield
    pytest.fail("in teardown")

@pytest.fixture
def app_without_reset(streamkeeper_server):
    streamkeeper_server.create_topic("bills")

@pytest.fixture
def own():
    with Streamkeeper() as server:
        yield server

def test_passes(app): pass
def test_fails(app): assert False
def test_skips(app): pytest.skip()
def test_needs_no_broker(): pass
def test_setup(broken_setup): pass

class TestOverride:
    @pytest.fixture(scope="class")
    def streamkeeper_server(self):
        with Streamkeeper() as server:
            yield server

    def test_it(self, app_without_reset): pass

def test_server_only(app_without_reset): pass
def test_two_brokers(streamkeeper, own): pass
def test_last_teardown(broken_teardown): pass
"""


def test_each_test_is_reported_with_its_outcome(tmp_path: Path) -> None:
    (tmp_path / "conftest.py").write_text(SPY)
    (tmp_path / "test_it.py").write_text(SUITE)
    variables = {**os.environ, "STREAMKEEPER_CHAOS": "7"}
    run = subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, env=variables, capture_output=True, text=True)
    events = (tmp_path / "events").read_text().replace("test_it.py::", "").splitlines()
    assert events == [
        *("reset", "test_passes", "app", "passed"),
        *("reset", "test_fails", "app", "failed"),
        *("reset", "test_skips", "app", "skipped"),
        *("reset", "test_setup", "app", "failed"),
        *("TestOverride::test_it", "app", "passed"),
        *("test_server_only", "app", "passed"),
        *("reset", "test_two_brokers", "test_two_brokers", "passed", "passed"),
        *("reset", "test_last_teardown", "app", "failed"),
    ]
    assert run.stdout.count("seed 7") == 3, run.stdout


TIMER = """
class Hooks:
    @pytest.hookspec
    def pytest_timeout_cancel_timer(self, item): pass

def pytest_addhooks(pluginmanager):
    pluginmanager.add_hookspecs(Hooks)

def pytest_timeout_cancel_timer(item):
    with open("events", "a") as events:
        print("cancel", file=events)
"""


def test_the_end_of_an_explored_test_does_not_count_against_its_timeout(tmp_path: Path) -> None:
    (tmp_path / "conftest.py").write_text("import pytest" + SPY + TIMER)
    (tmp_path / "test_it.py").write_text("def test_first(streamkeeper): pass\ndef test_last(streamkeeper): pass")
    (tmp_path / "plan.json").write_text('{"is_recording":true,"is_one_test":false,"trials":{}}')
    variables = {**os.environ, "STREAMKEEPER_CHAOS_DIR": str(tmp_path)}
    subprocess.run([sys.executable, "-m", "pytest", "-p", "no:timeout"], cwd=tmp_path, env=variables, check=True)
    assert (tmp_path / "events").read_text().count("cancel\npassed") == 2


def run_fixture(server: Streamkeeper) -> Iterator[Streamkeeper]:
    """Set up the `streamkeeper` fixture, as a plugin for threads or asyncio does. `next` tears it down."""
    fixture: Any = pytest_plugin.streamkeeper
    steps: Iterator[Streamkeeper] = fixture.__wrapped__(server)
    next(steps)
    return steps


def test_concurrent_tests_keep_their_data() -> None:
    with Streamkeeper() as server:
        first = run_fixture(server)
        topic = server.unique_topic()
        server.produce(topic, "kept")
        second = run_fixture(server)
        with pytest.raises(StreamkeeperError, match="reset would delete the data of concurrent tests"):
            server.reset()
        with pytest.raises(StreamkeeperError, match="restore would delete the data of concurrent tests"):
            server.restore("seeded")
        next(second, None)
        assert [record.text for record in server.records(topic)] == ["kept"]
        next(first, None)
        with pytest.raises(StreamkeeperError, match="does not exist"):
            server.records(topic)

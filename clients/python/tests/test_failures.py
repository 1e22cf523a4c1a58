"""The failures that the pytest plugin reports to a broker under `streamkeeper chaos`."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

CONFTEST = """
import json, os, pytest
from streamkeeper import Streamkeeper

def report(self, path, body):
    if path.endswith("/end"):
        with open("ends", "a") as ends:
            print(json.dumps(body), file=ends)
    return {"id": 1}

Streamkeeper._report_test = report

@pytest.fixture
def broken_setup(streamkeeper):
    streamkeeper.records("missing")
"""

SUITE = """
import json, pytest, unittest
from streamkeeper import Streamkeeper

@pytest.fixture
def broken_teardown(streamkeeper):
    yield
    raise OSError

@pytest.fixture
def own():
    with Streamkeeper() as server:
        yield server
        pytest.fail("lost")

def parse(text):
    json.loads(text)

def test_compares(streamkeeper):
    assert list(range(50)) == []
def test_long(streamkeeper):
    raise ValueError("x" * 9000)
def test_passes(streamkeeper): pass
def test_setup(broken_setup): pass
def test_server_stops(own): pass
def test_fails_twice(broken_teardown):
    parse(
        ""
    )
def test_wraps(streamkeeper):
    group = RuntimeError()
    group.exceptions = (pytest.raises(ValueError, parse, "").value, group)
    raise group from KeyError()
def test_replaces(streamkeeper):
    try:
        raise KeyError
    finally:
        raise OSError
@pytest.mark.usefixtures("streamkeeper")
class TestCleanups(unittest.TestCase):
    def tearDown(self):
        raise OSError
    def test_fails_three_times(self):
        self.addCleanup(parse, "")
        raise KeyError
def test_without_a_broker(): assert False
def test_after_stop(streamkeeper_server):
    streamkeeper_server.stop()
    assert False
"""


def test_a_failure_is_reported_with_its_check(tmp_path: Path) -> None:
    (tmp_path / "conftest.py").write_text(CONFTEST)
    (tmp_path / "test_it.py").write_text(SUITE)
    variables = {**os.environ, "STREAMKEEPER_CHAOS_DIR": str(tmp_path)}
    subprocess.run([sys.executable, "-m", "pytest", "-q"], cwd=tmp_path, env=variables)
    ends = [json.loads(line) for line in (tmp_path / "ends").read_text().splitlines()]
    assert [end.get("check", end) for end in ends] == [
        "AssertionError at assert list(range(50)) == []",
        'ValueError at raise ValueError("x" * 9000)',
        {"outcome": "passed"},
        'StreamkeeperError at streamkeeper.records("missing")',
        'Failed at pytest.fail("lost")',
        'JSONDecodeError at parse( "" ) > json.loads(text)\nOSError at raise OSError',
        "JSONDecodeError at json.loads(text)\nKeyError\nRuntimeError at raise group from KeyError()",
        "KeyError at raise KeyError\nOSError at raise OSError",
        "JSONDecodeError at json.loads(text)\nKeyError at raise KeyError\nOSError at raise OSError",
        {"outcome": "passed"},
    ]
    assert ends[0]["failure"].startswith(f"AssertionError: assert {list(range(50))} == []")
    others = (tmp_path / "other-failures").read_text()
    assert others == "test_it.py::test_without_a_broker\ntest_it.py::test_after_stop\n"
    assert len(ends[1]["failure"]) <= 8000
    assert "test_it.py:22" in ends[1]["failure"]

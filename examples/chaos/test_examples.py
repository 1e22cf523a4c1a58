"""Tests each example with three records. With `BUG=1`, the tests run the versions with a bug, and still pass.

This command finds the bug of one example:

    BUG=1 streamkeeper chaos --fail-fast -- pytest test_examples.py::test_buffered_output

The Kafka Streams example needs `kafka-streams` and its dependencies in `CLASSPATH`.
"""

import os
import sqlite3
import sys
from contextlib import closing
from pathlib import Path

import pytest
from streamkeeper import Streamkeeper

DIRECTORY = Path(__file__).parent
BUG = ["--bug"] if os.environ.get("BUG") == "1" else []


@pytest.fixture(autouse=True)
def empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """An application's files survive its restarts, but not its test."""
    monkeypatch.chdir(tmp_path)


def python(example: str) -> list[str]:
    return [sys.executable, str(DIRECTORY / example), *BUG]


def output_of(broker: Streamkeeper) -> list[int]:
    return [int(record.text or "") for record in broker.records("output")]


def process(broker: Streamkeeper, command: list[str]) -> list[int]:
    """Runs an application until it has committed the input 1, 2 and 3, and returns its output."""
    broker.create_topic("input")
    broker.create_topic("output")
    broker.produce("input", "1", "2", "3")
    application = broker.run([*command, broker.bootstrap])
    # When Kafka Streams replaces a failed thread, the new one waits for the old one's session timeout of 45 s.
    broker.wait_for_group("example", "caught-up", timeout=120)
    # The application completes its current record before it exits.
    application.stop()
    return output_of(broker)


def test_idempotence(streamkeeper: Streamkeeper) -> None:
    streamkeeper.create_topic("output")
    assert streamkeeper.run([*python("idempotence.py"), "--records=3", streamkeeper.bootstrap]).wait_for_exit(60) == 0
    assert output_of(streamkeeper) == [1, 2, 3]


def test_commit_order(streamkeeper: Streamkeeper) -> None:
    assert set(process(streamkeeper, python("commit_order.py"))) == {1, 2, 3}


def test_auto_commit(streamkeeper: Streamkeeper) -> None:
    assert set(process(streamkeeper, python("auto_commit.py"))) == {1, 2, 3}


def test_deduplication(streamkeeper: Streamkeeper) -> None:
    process(streamkeeper, python("deduplication.py"))
    with closing(sqlite3.connect("charges.db")) as database:
        assert sorted(order for (order,) in database.execute("SELECT order_id FROM charges")) == [1, 2, 3]


def test_revoked_batch(streamkeeper: Streamkeeper) -> None:
    assert set(process(streamkeeper, python("revoked_batch.py"))) == {1, 2, 3}


def test_buffered_output(streamkeeper: Streamkeeper) -> None:
    process(streamkeeper, python("buffered_output.py"))
    assert set(Path("output.txt").read_text().split()) == {"1", "2", "3"}


def test_forgotten_state(streamkeeper: Streamkeeper) -> None:
    assert set(process(streamkeeper, python("forgotten_state.py"))) == {1, 3, 6}


def test_rebalance_state(streamkeeper: Streamkeeper) -> None:
    assert set(process(streamkeeper, python("rebalance_state.py"))) == {1, 3, 6}


def test_send_result(streamkeeper: Streamkeeper) -> None:
    assert set(process(streamkeeper, python("send_result.py"))) == {1, 2, 3}


def test_transaction_scope(streamkeeper: Streamkeeper) -> None:
    assert process(streamkeeper, python("transaction_scope.py")) == [1, 2, 3]


@pytest.mark.skipif("CLASSPATH" not in os.environ, reason="CLASSPATH must have kafka-streams")
def test_running_total(streamkeeper: Streamkeeper) -> None:
    java = ["java", "-XX:TieredStopAtLevel=1", "-Djava.io.tmpdir=.", str(DIRECTORY / "RunningTotal.java"), *BUG]
    assert process(streamkeeper, java) == [1, 3, 6]

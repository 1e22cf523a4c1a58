"""Tests each example with three records. With `BUG=1`, the tests run the versions with a bug, and still pass.

This command finds the bugs:

    BUG=1 streamkeeper chaos --outage 5s -- pytest test_examples.py

The Kafka Streams example needs `kafka-streams` and its dependencies in `CLASSPATH`.
"""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from streamkeeper import Streamkeeper

DIRECTORY = Path(__file__).parent
BUG = ["--bug"] if os.environ.get("BUG") == "1" else []


def python(example: str) -> list[str]:
    return [sys.executable, str(DIRECTORY / example), *BUG]


def output_of(broker: Streamkeeper) -> list[int]:
    return [int(record.text or "") for record in broker.records("output")]


def process(broker: Streamkeeper, command: list[str]) -> list[int]:
    """Runs an application until it has committed the input 1, 2 and 3, and returns its output."""
    broker.create_topic("input")
    broker.create_topic("output")
    broker.produce("input", "1", "2", "3")
    with subprocess.Popen([*command, broker.bootstrap]) as application:
        try:
            broker.wait_for_group("example", "caught-up", timeout=60)
        finally:
            # The application completes its current record before it exits.
            application.terminate()
    return output_of(broker)


def test_idempotence(streamkeeper: Streamkeeper) -> None:
    subprocess.run([*python("idempotence.py"), "--records=3", streamkeeper.bootstrap], check=True)
    assert output_of(streamkeeper) == [1, 2, 3]


def test_commit_order(streamkeeper: Streamkeeper) -> None:
    assert set(process(streamkeeper, python("commit_order.py"))) == {1, 2, 3}


def test_deduplication(streamkeeper: Streamkeeper) -> None:
    assert process(streamkeeper, python("deduplication.py")) == [1, 2, 3]


def test_rebalance_state(streamkeeper: Streamkeeper) -> None:
    assert set(process(streamkeeper, python("rebalance_state.py"))) == {1, 3, 6}


def test_send_result(streamkeeper: Streamkeeper) -> None:
    assert set(process(streamkeeper, python("send_result.py"))) == {1, 2, 3}


def test_transaction_scope(streamkeeper: Streamkeeper) -> None:
    assert process(streamkeeper, python("transaction_scope.py")) == [1, 2, 3]


@pytest.mark.skipif("CLASSPATH" not in os.environ, reason="CLASSPATH must have kafka-streams")
def test_running_total(streamkeeper: Streamkeeper) -> None:
    java = ["java", "-XX:TieredStopAtLevel=1", str(DIRECTORY / "RunningTotal.java"), *BUG]
    assert process(streamkeeper, java) == [1, 3, 6]

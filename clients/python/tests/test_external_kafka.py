"""STREAMKEEPER_KAFKA, with a second Streamkeeper as the cluster."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
from confluent_kafka import Producer

from streamkeeper import Streamkeeper, StreamkeeperError


@pytest.fixture
def cluster(streamkeeper: Streamkeeper, monkeypatch: pytest.MonkeyPatch) -> Streamkeeper:
    monkeypatch.setenv("STREAMKEEPER_KAFKA", streamkeeper.bootstrap)
    return streamkeeper


def test_records_reach_the_cluster_and_are_deleted(cluster: Streamkeeper) -> None:
    with Streamkeeper(schema_registry=True) as server:
        producer = Producer({"bootstrap.servers": server.bootstrap})
        producer.produce("bills", "a book")
        producer.flush()
        server.register_schema("prices-value", {"type": "map", "values": "long"})
        server.produce("prices", {"book": 5})
        assert [record.text for record in cluster.records("bills")] == ["a book"]
        assert [record.data for record in server.records("prices")] == [{"book": 5}]
    with pytest.raises(StreamkeeperError, match="topic prices does not exist"):
        cluster.records("prices")


@pytest.mark.usefixtures("cluster")
def test_what_the_cluster_cannot_do_is_skipped() -> None:
    with Streamkeeper() as server, pytest.raises(pytest.skip.Exception, match="needs control of the clock"):
        server.advance(1)
    with pytest.raises(pytest.skip.Exception, match=r"needs the broker setting log\.retention\.ms"):
        Streamkeeper(settings={"log.retention.ms": 1}).start()
    with pytest.raises(pytest.skip.Exception, match="needs chaos mode"):
        Streamkeeper(chaos=7).start()


def test_conflicts_are_errors(cluster: Streamkeeper) -> None:
    with pytest.raises(StreamkeeperError, match="topic orders exists in the Kafka of STREAMKEEPER_KAFKA"):
        Streamkeeper("orders").start()
    with pytest.raises(StreamkeeperError, match="while STREAMKEEPER_KAFKA is set"):
        Streamkeeper(url=cluster.http).start()


PAYING_SUITE = """
from confluent_kafka import Producer

def test_pays(streamkeeper):
    Producer({"bootstrap.servers": streamkeeper.bootstrap}).list_topics("payments")

def test_next(streamkeeper): pass
"""


def test_a_test_fails_if_only_its_client_names_a_topic_of_others(cluster: Streamkeeper, tmp_path: Path) -> None:
    cluster.create_topic("payments")
    (tmp_path / "test_it.py").write_text(PAYING_SUITE)
    run = subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, capture_output=True, text=True)
    for part in ["ERROR at teardown of test_pays", "topic payments exists in the Kafka", "2 passed, 1 error"]:
        assert part in run.stdout, run.stdout


SKIPPED_SUITE = """
def test_needs_no_kafka(): pass
def test_needs_the_clock(streamkeeper): streamkeeper.advance(1)
def test_produces(streamkeeper): streamkeeper.produce("bills", "a book")
"""


@pytest.mark.usefixtures("cluster")
@pytest.mark.parametrize("workers", ["0", "2"])
def test_a_run_fails_if_all_tests_with_a_fixture_are_skipped(tmp_path: Path, workers: str) -> None:
    (tmp_path / "test_it.py").write_text(SKIPPED_SUITE)
    for selection, code in [("needs", 1), ("test", 0)]:
        command = [sys.executable, "-m", "pytest", "-n", workers, "-k", selection]
        run = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
        assert (run.returncode, "because all were skipped" in run.stdout) == (code, code == 1), run.stdout


UNITTEST_SUITE = """
import unittest
from streamkeeper import Streamkeeper

class Clock(unittest.TestCase):
    def test_needs_the_clock(self):
        with Streamkeeper() as server:
            server.advance(1)
"""


@pytest.mark.usefixtures("cluster")
def test_a_run_without_pytest_fails_instead_of_skipping(tmp_path: Path) -> None:
    (tmp_path / "test_it.py").write_text(UNITTEST_SUITE)
    run = subprocess.run([sys.executable, "-m", "unittest"], cwd=tmp_path, capture_output=True, text=True)
    assert (run.returncode, "needs control of the clock" in run.stderr) == (1, True), run.stderr

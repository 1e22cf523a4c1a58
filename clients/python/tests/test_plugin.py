"""What the pytest plugin reports to the broker, and tests that run at the same time."""

from __future__ import annotations

import os
import re
import shlex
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


SHOP = """
import pytest
from confluent_kafka import Producer
from streamkeeper import Streamkeeper

def send(server, topic):
    producer = Producer({"bootstrap.servers": server.bootstrap, "log_level": 0})
    producer.produce(topic, "tea")
    producer.flush()

@pytest.fixture(autouse=True)
def count(request):
    with open("executed", "a") as executed:
        print(request.node.name, file=executed)
"""


def search(directory: Path, tests: str, *options: str) -> subprocess.CompletedProcess[str]:
    (directory / "test_it.py").write_text(SHOP + tests)
    command = [sys.executable, "-m", "streamkeeper", "chaos", "--kinds=lost_response", *options]
    command += [sys.executable, "-m", "pytest"]
    variables = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    variables["TMPDIR"] = str(directory)
    return subprocess.run(command, cwd=directory, env=variables, capture_output=True, text=True)


def test_a_search_confirms_a_failure_with_its_test_alone(tmp_path: Path) -> None:
    tests = """
def test_without_broker(): pass

def test_flawed(streamkeeper):
    send(streamkeeper, "orders")
    assert len(streamkeeper.records("orders")) == 1
"""
    run = search(tmp_path, tests)
    assert run.returncode == 1, run.stdout + run.stderr
    assert "BROKEN test_it.py::test_flawed" in run.stdout
    assert (tmp_path / "executed").read_text().count("test_without_broker") == 2


def test_a_search_breaks_what_a_module_fixture_writes(tmp_path: Path) -> None:
    tests = """
@pytest.fixture(scope="module")
def shop():
    with Streamkeeper() as server:
        send(server, "prices")
        yield server

def test_prices(shop):
    assert len(shop.records("prices")) == 1
"""
    run = search(tmp_path, tests)
    assert run.returncode == 1, run.stdout + run.stderr
    assert "With this fault, test_it.py::test_prices fails" in run.stdout


def assert_replayed(directory: Path, tests: str, report: str) -> None:
    [options] = re.findall(r"--replay .*", report)
    run = search(directory, tests, *shlex.split(options))
    assert run.returncode == 1, run.stdout + run.stderr
    assert "assert 2 == 1" in run.stdout


@pytest.mark.parametrize(
    ("scope", "server"), [("class", "streamkeeper"), ("module", "streamkeeper_server"), ("session", "streamkeeper")]
)
def test_a_bug_in_a_shared_fixture_breaks_no_test(tmp_path: Path, scope: str, server: str) -> None:
    tests = f"""
@pytest.fixture(scope="{scope}")
def prices(streamkeeper_server):
    send(streamkeeper_server, "prices")
    return streamkeeper_server.records("prices")

def test_earlier(streamkeeper):
    send(streamkeeper, "orders")

class TestShop:
    def test_first(self, prices, {server}):
        send({server}, "orders")

    def test_prices(self, prices, {server}):
        assert len(prices) == 1
"""
    run = search(tmp_path, tests)
    assert re.findall(r"^BROKEN (.*)", run.stdout, re.MULTILINE) == ["the rest of the command"], run.stdout
    assert "With this fault, test_it.py::TestShop::test_prices fails" in run.stdout
    assert "accept stored_twice:prices test=" in run.stdout
    assert "between test_it.py::test_earlier and test_it.py::TestShop::test_first" in run.stdout
    assert_replayed(tmp_path, tests, run.stdout)


def test_a_bug_in_the_teardown_of_a_shared_fixture_breaks_no_test(tmp_path: Path) -> None:
    tests = """
@pytest.fixture(scope="module")
def audit(streamkeeper_server):
    yield
    send(streamkeeper_server, "audit")
    count = len(streamkeeper_server.records("audit"))
    assert count == 1

def test_last(audit, streamkeeper):
    send(streamkeeper, "orders")
"""
    run = search(tmp_path, tests)
    assert re.findall(r"^BROKEN (.*)", run.stdout, re.MULTILINE) == ["the rest of the command"], run.stdout
    assert "PASSED test_it.py::test_last" in run.stdout
    assert 'test="" check="AssertionError at assert count == 1"' in run.stdout
    assert_replayed(tmp_path, tests, run.stdout)


def test_a_shared_fixture_does_not_take_the_fault_of_a_test_that_runs_alone(tmp_path: Path) -> None:
    tests = """
@pytest.fixture(scope="module")
def shop(streamkeeper_server):
    send(streamkeeper_server, "prices")
    return streamkeeper_server

def test_first(shop): pass

@pytest.mark.parametrize("topic", ["orders"], ids=["it's new"])
def test_flawed(shop, topic):
    send(shop, topic)
    assert len(shop.records(topic)) == 1
"""
    run = search(tmp_path, tests)
    assert re.findall(r"^BROKEN (.*)", run.stdout, re.MULTILINE) == ["test_it.py::test_flawed[it's new]"], run.stdout
    assert_replayed(tmp_path, tests, run.stdout)


def test_a_subtest_that_a_fault_skips_is_no_pass(tmp_path: Path) -> None:
    tests = """
def test_once(streamkeeper, subtests):
    send(streamkeeper, "orders")
    with subtests.test("once"):
        if len(streamkeeper.records("orders")) > 1:
            pytest.skip()
"""
    run = search(tmp_path, tests)
    assert run.returncode == 3, run.stdout + run.stderr
    assert "UNDECIDED test_it.py::test_once" in run.stdout


def test_a_client_with_sasl_gets_the_same_faults(tmp_path: Path) -> None:
    tests = """
SECURED = {
    "listeners": "SASL_PLAINTEXT://127.0.0.1:0",
    "sasl.enabled.mechanisms": "SCRAM-SHA-512",
    "create.users": "ann:secret",
}
LOGIN = {
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "SCRAM-SHA-512",
    "sasl.username": "ann",
    "sasl.password": "secret",
}

def test_sends():
    with Streamkeeper(["orders"], SECURED) as server:
        producer = Producer({"bootstrap.servers": server.bootstrap, "log_level": 0, **LOGIN})
        producer.produce("orders", "tea")
        producer.flush()
"""
    run = search(tmp_path, tests, "--kinds=refuse")
    assert "Injected 2 of 2 faults" in run.stdout, run.stdout + run.stderr
    assert "The fault refuse" not in run.stdout


def test_a_failed_send_is_no_loss_if_its_input_is_not_committed(tmp_path: Path) -> None:
    tests = """
from contextlib import closing
from confluent_kafka import Consumer

@pytest.mark.parametrize("commits_on_close", [False, True])
def test_bills(streamkeeper, commits_on_close):
    streamkeeper.produce("orders", "tea", "milk")
    settings = {"bootstrap.servers": streamkeeper.bootstrap, "log_level": 0, "enable.idempotence": True}
    group = {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": commits_on_close}
    producer, errors = Producer(settings), []
    with closing(Consumer({**settings, **group})) as consumer:
        consumer.subscribe(["orders"])
        for _ in range(2):
            order = consumer.poll(60)
            producer.produce("bills", order.value(), on_delivery=lambda error, _: errors.append(error))
            producer.flush()
            assert not any(errors)
            consumer.commit(order, asynchronous=False)
"""
    run = search(tmp_path, tests, "--kinds=final_error")
    verdicts = re.findall(r"^([A-Z]+) test_it.py::(.*)", run.stdout, re.MULTILINE)
    assert verdicts == [("PASSED", "test_bills[False]"), ("BROKEN", "test_bills[True]")], run.stdout + run.stderr


def failed_send_verdicts(directory: Path, tests: str) -> list[tuple[str, str]]:
    clients = """
from contextlib import closing
from confluent_kafka import Consumer

def subscribe(server, topic):
    group = {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = Consumer({"bootstrap.servers": server.bootstrap, "log_level": 0, "fetch.wait.max.ms": 10, **group})
    consumer.subscribe([topic])
    return closing(consumer)

def is_sent(producer, topic, value):
    errors = []
    producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    return errors[0] is None

@pytest.fixture
def producer(streamkeeper):
    streamkeeper.create_topic("orders")
    return Producer({"bootstrap.servers": streamkeeper.bootstrap, "log_level": 0, "enable.idempotence": True})
"""
    run = search(directory, clients + tests, "--kinds=final_error")
    print(run.stdout, run.stderr)
    return sorted(re.findall(r"^([A-Z]+) test_it.py::(.*)", run.stdout, re.MULTILINE))


def test_an_unrelated_consumer_breaks_no_producer(tmp_path: Path) -> None:
    tests = """
def test_caught_up(streamkeeper, producer):
    streamkeeper.produce("orders", "tea")
    with subscribe(streamkeeper, "orders") as consumer:
        consumer.commit(consumer.poll(60), asynchronous=False)
        assert is_sent(producer, "prices", "tea")

def test_two_topics(streamkeeper, producer):
    assert is_sent(producer, "orders", "tea")
    with subscribe(streamkeeper, "orders") as consumer:
        order = consumer.poll(60)
        producer.produce("audit", "tea")
        producer.flush()
        consumer.commit(order, asynchronous=False)
    assert streamkeeper.records("audit")
"""
    assert failed_send_verdicts(tmp_path, tests) == [("UNDECIDED", "test_caught_up"), ("UNDECIDED", "test_two_topics")]


def test_a_failed_send_is_judged_if_the_input_comes_step_by_step(tmp_path: Path) -> None:
    tests = """
def test_raises(streamkeeper, producer):
    with subscribe(streamkeeper, "orders") as consumer:
        for item in ["tea", "milk"]:
            streamkeeper.produce("orders", item)
            order = consumer.poll(60)
            assert is_sent(producer, "bills", b"bill for " + order.value())
            consumer.commit(order, asynchronous=False)

def test_ignores(streamkeeper, producer):
    with subscribe(streamkeeper, "orders") as consumer:
        for count, item in enumerate(["tea", "milk"], 1):
            streamkeeper.produce("orders", item)
            order = consumer.poll(60)
            producer.produce("bills", order.value())
            producer.flush()
            consumer.commit(order, asynchronous=False)
            assert len(streamkeeper.records("bills")) == count
        streamkeeper.produce("orders", "rum")
"""
    assert failed_send_verdicts(tmp_path, tests) == [("BROKEN", "test_ignores"), ("PASSED", "test_raises")]


def test_the_printed_replay_outlasts_a_change_to_other_requests(tmp_path: Path) -> None:
    tests = """
def test_named(streamkeeper):
    send(streamkeeper, "audit")
    send(streamkeeper, "orders")
    assert len(streamkeeper.records("orders")) == 1

def test_random(streamkeeper):
    topic = streamkeeper.unique_topic()
    send(streamkeeper, topic)
    assert len(streamkeeper.records(topic)) == 1
"""
    named, random = re.findall(r"streamkeeper.replay_chaos.*", search(tmp_path, tests).stdout)
    assert random == 'streamkeeper.replay_chaos("Produce#1:lost_response")'
    (tmp_path / "test_it.py").write_text(SHOP + tests.replace('send(streamkeeper, "audit")', named))
    command = [sys.executable, "-m", "pytest", "-k", "named"]
    assert "assert 2 == 1" in subprocess.run(command, cwd=tmp_path, capture_output=True, text=True).stdout

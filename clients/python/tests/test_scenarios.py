"""Typical application test scenarios, using confluent-kafka."""

from __future__ import annotations

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from streamkeeper import Streamkeeper


def produce(server: Streamkeeper, *values: str, idempotent: bool = False) -> None:
    producer = Producer({"bootstrap.servers": server.bootstrap, "enable.idempotence": idempotent})
    for value in values:
        producer.produce("orders", value, partition=0)
    assert producer.flush(10) == 0


def consume(server: Streamkeeper, count: int) -> list[str]:
    """Consume `count` records as a group member, starting at the group's committed offsets."""
    consumer = Consumer({"bootstrap.servers": server.bootstrap, "group.id": "billing", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    values = [message.value() for message in consumer.consume(count, timeout=10)]
    consumer.close()
    return [value.decode() for value in values if value is not None]


def end_offset(server: Streamkeeper) -> int:
    """Return the end offset of partition 0."""
    consumer = Consumer({"bootstrap.servers": server.bootstrap, "group.id": "none"})
    _, end = consumer.get_watermark_offsets(TopicPartition("orders", 0), timeout=10)
    consumer.close()
    return end


def test_group_resumes_after_crash(streamkeeper: Streamkeeper) -> None:
    produce(streamkeeper, "a", "b")
    assert consume(streamkeeper, 2) == ["a", "b"]
    streamkeeper.crash()
    produce(streamkeeper, "c")
    assert consume(streamkeeper, 1) == ["c"]


def test_waits_return_when_condition_is_met(streamkeeper: Streamkeeper) -> None:
    produce(streamkeeper, "a", "b")
    streamkeeper.wait_for_records("orders", 2)
    with pytest.raises(TimeoutError, match="orders"):
        streamkeeper.wait_for_records("orders", 3, timeout=0.1)
    assert consume(streamkeeper, 2) == ["a", "b"]
    streamkeeper.wait_for_group("billing", "caught-up")
    with pytest.raises(TimeoutError, match="topic retries does not exist"):
        streamkeeper.wait_for_group("billing", "caught-up", timeout=0, topic="retries")
    streamkeeper.wait_for_group("billing", "empty")


def test_advancing_the_clock_aborts_open_transaction(streamkeeper: Streamkeeper) -> None:
    settings = {
        "bootstrap.servers": streamkeeper.bootstrap,
        "transactional.id": "till",
        "transaction.timeout.ms": 60000,
    }
    producer = Producer(settings)
    producer.init_transactions(10)
    producer.begin_transaction()
    producer.produce("orders", "never", partition=0)
    assert producer.flush(10) == 0
    streamkeeper.advance(60)
    with pytest.raises(KafkaException) as raised:
        producer.commit_transaction(10)
    assert raised.value.args[0].code() == KafkaError._FENCED


def test_restore_returns_to_snapshot(streamkeeper: Streamkeeper) -> None:
    produce(streamkeeper, "a")
    streamkeeper.snapshot("one-order")
    for _ in range(2):
        produce(streamkeeper, "b")
        assert end_offset(streamkeeper) == 2
        streamkeeper.restore("one-order")
        assert end_offset(streamkeeper) == 1


def test_fenced_member_rejoins(streamkeeper: Streamkeeper) -> None:
    settings = {"bootstrap.servers": streamkeeper.bootstrap, "group.id": "billing", "heartbeat.interval.ms": 50}
    consumer = Consumer(settings)
    consumer.subscribe(["orders"])
    consumer.poll(0.1)
    streamkeeper.wait_for_group("billing")
    member = consumer.memberid()
    assert member
    streamkeeper.fence("billing", member)
    while consumer.memberid() == member:
        consumer.poll(0.1)
    consumer.close()


def test_end_transaction_commits_open_transaction(streamkeeper: Streamkeeper) -> None:
    producer = Producer({"bootstrap.servers": streamkeeper.bootstrap, "transactional.id": "till"})
    producer.init_transactions(10)
    producer.begin_transaction()
    producer.produce("orders", "a", partition=0)
    assert producer.flush(10) == 0
    streamkeeper.end_transaction("till", commit=True)
    streamkeeper.wait_for_records("orders", 1)


def test_producer_retries_after_injected_faults(streamkeeper: Streamkeeper) -> None:
    streamkeeper.fault("Produce", times=2, error="NOT_LEADER_OR_FOLLOWER")
    streamkeeper.fault("Produce", lost_response=True)
    produce(streamkeeper, "once", idempotent=True)
    assert streamkeeper.faults_left() == 0
    assert end_offset(streamkeeper) == 1


@pytest.mark.parametrize("_number", range(100))
def test_server_is_empty_at_start_of_each_test(streamkeeper: Streamkeeper, _number: int) -> None:
    assert end_offset(streamkeeper) == 0
    produce(streamkeeper, "a")
    assert end_offset(streamkeeper) == 1


def test_creating_an_existing_topic_fails(streamkeeper: Streamkeeper) -> None:
    admin = AdminClient({"bootstrap.servers": streamkeeper.bootstrap})
    created = admin.create_topics([NewTopic("orders", 1), NewTopic("payments", 2)])
    assert created["payments"].result(10) is None
    with pytest.raises(KafkaException, match="TOPIC_ALREADY_EXISTS"):
        created["orders"].result(10)
    topics = admin.list_topics(timeout=10).topics
    assert {name: len(topic.partitions) for name, topic in topics.items()} == {"orders": 3, "payments": 2}

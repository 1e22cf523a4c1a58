"""The command line, clients and supervisor that the example applications share."""

from __future__ import annotations

import argparse
import signal
import sys
import threading
from collections.abc import Callable
from contextlib import closing

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

parser = argparse.ArgumentParser()
parser.add_argument("bootstrap", help="the broker's HOST:PORT")
parser.add_argument("--bug", action="store_true", help="run the version with the bug")
parser.add_argument("--group-protocol", choices=["classic", "consumer"], default="classic")
parser.add_argument("--records", type=int, default=100, help="how many records idempotence.py writes")
options = parser.parse_args()

# The second setting works around a hang in librdkafka. See "Client problems" in docs/faults.md.
CONNECTION = {"bootstrap.servers": options.bootstrap, "metadata.recovery.strategy": "none"}

stopping = threading.Event()


def new_producer(settings: dict[str, str | bool]) -> Producer:
    return Producer({**CONNECTION, **settings})


def send(producer: Producer, value: str | bytes | None) -> None:
    """Writes a record to `output`, and raises an error unless the broker has acknowledged it."""
    errors: list[KafkaError | None] = []
    producer.produce("output", value, on_delivery=lambda error, _: errors.append(error))
    while not errors:
        producer.flush()
    if errors[0] is not None:
        raise KafkaException(errors[0])


def poll(consumer: Consumer) -> Message | None:
    """Returns the next record, if there is one. The client recovers by itself from errors that are not fatal."""
    message = consumer.poll(0.1)
    error = None if message is None else message.error()
    if error is not None and error.fatal():
        raise KafkaException(error)
    return message if error is None else None


def position_after(message: Message, metadata: str = "") -> TopicPartition:
    topic, partition, offset = message.topic(), message.partition(), message.offset()
    if topic is None or partition is None or offset is None:
        raise ValueError("the message is not a record")
    return TopicPartition(topic, partition, offset + 1, metadata)


def supervise(work: Callable[[Consumer], None], overrides: dict[str, int | bool] | None = None) -> None:
    """Runs `work` until SIGTERM. After an error, starts it again with new clients, as a process supervisor would."""
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    settings = {
        **CONNECTION,
        "group.id": "example",
        "group.protocol": options.group_protocol,
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        **(overrides or {}),
    }
    while not stopping.is_set():
        with closing(Consumer(settings)) as consumer:
            try:
                work(consumer)
            except KafkaException as error:
                print(f"restarting after {error}", file=sys.stderr)

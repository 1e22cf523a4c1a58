"""Copies `input` to `output` at least once, in batches that it collects for a second.

The bug drops the batch when partitions are revoked, but commits the consumer's position, which is after that batch.
"""

import time
from contextlib import suppress

from confluent_kafka import Consumer, KafkaException, Message, TopicPartition

from common import new_producer, options, poll, send, stopping, supervise


def copy(consumer: Consumer) -> None:
    producer = new_producer({"enable.idempotence": True})
    batch: list[Message] = []
    due = 0.0

    def on_revoke(_: Consumer, __: list[TopicPartition]) -> None:
        if options.bug and batch:
            with suppress(KafkaException):
                consumer.commit(asynchronous=False)
        batch.clear()

    consumer.subscribe(["input"], on_revoke=on_revoke)
    while batch or not stopping.is_set():
        if (message := poll(consumer)) is not None:
            due = due if batch else time.monotonic() + 1
            batch.append(message)
        elif batch and time.monotonic() >= due:
            values = [record.value() for record in batch]
            batch.clear()
            for value in values:
                send(producer, value)
            consumer.commit(asynchronous=False)


supervise(copy)

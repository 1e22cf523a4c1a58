"""Writes the running total of each `input` partition to `output` at least once, and commits the total with the offset.

The bug keeps a total in memory over a rebalance. The consumer goes back to the committed offset, so the records after
that offset are added twice.
"""

from contextlib import suppress

from confluent_kafka import Consumer, KafkaException, TopicPartition

from common import new_producer, options, poll, position_after, send, stopping, supervise


def add_up(consumer: Consumer) -> None:
    producer = new_producer({"enable.idempotence": True})
    totals: dict[int, int] = {}
    uncommitted: dict[int, TopicPartition] = {}

    def on_revoke(_: Consumer, partitions: list[TopicPartition]) -> None:
        for revoked in partitions:
            uncommitted.pop(revoked.partition, None)
            if not options.bug:
                totals.pop(revoked.partition, None)

    consumer.subscribe(["input"], on_revoke=on_revoke)
    while not stopping.is_set():
        if (message := poll(consumer)) is not None:
            partition = position_after(message).partition
            if partition not in totals:
                [committed] = consumer.committed([TopicPartition("input", partition)])
                if committed.error:
                    raise KafkaException(committed.error)
                totals[partition] = int(committed.metadata or 0)
            totals[partition] += int(message.value() or 0)
            send(producer, str(totals[partition]))
            uncommitted[partition] = position_after(message, metadata=str(totals[partition]))
        if uncommitted:
            with suppress(KafkaException):  # The next iteration tries again.
                consumer.commit(offsets=list(uncommitted.values()), asynchronous=False)
                uncommitted.clear()


supervise(add_up)

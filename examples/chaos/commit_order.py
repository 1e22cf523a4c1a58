"""Copies `input` to `output` at least once.

The bug commits a record's offset before processing the record. If processing then fails, the record is lost.
"""

from confluent_kafka import Consumer

from common import new_producer, options, poll, position_after, stopping, supervise


def copy(consumer: Consumer) -> None:
    producer = new_producer({"transactional.id": "example"})
    producer.init_transactions()
    consumer.subscribe(["input"])
    while not stopping.is_set():
        if (message := poll(consumer)) is None:
            continue
        if options.bug:
            consumer.commit(offsets=[position_after(message)], asynchronous=False)
        producer.begin_transaction()
        producer.produce("output", message.value())
        producer.commit_transaction()
        if not options.bug:
            consumer.commit(offsets=[position_after(message)], asynchronous=False)


supervise(copy)

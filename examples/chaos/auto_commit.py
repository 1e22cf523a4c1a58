"""Copies `input` to `output` at least once, and commits in the background every second.

The bug lets the client mark a record as done when it is polled. A commit can then overtake the record's processing.
"""

from confluent_kafka import Consumer

from common import new_producer, options, poll, send, stopping, supervise


def copy(consumer: Consumer) -> None:
    producer = new_producer({})
    consumer.subscribe(["input"])
    while not stopping.is_set():
        if (message := poll(consumer)) is None:
            continue
        send(producer, message.value())
        if not options.bug:
            consumer.store_offsets(message)


supervise(copy, {"enable.auto.commit": True, "auto.commit.interval.ms": 1000, "enable.auto.offset.store": options.bug})

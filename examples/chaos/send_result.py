"""Copies `input` to `output` at least once.

The bug ignores the result of a send. If a send fails for good, the record is committed but lost.
"""

from confluent_kafka import Consumer

from common import new_producer, options, poll, position_after, send, stopping, supervise


def copy(consumer: Consumer) -> None:
    producer = new_producer({})
    consumer.subscribe(["input"])
    while not stopping.is_set():
        if (message := poll(consumer)) is None:
            continue
        if options.bug:
            producer.produce("output", message.value())
            producer.flush()
        else:
            send(producer, message.value())
        consumer.commit(offsets=[position_after(message)], asynchronous=False)


supervise(copy)

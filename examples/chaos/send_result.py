"""Copies `input` to `output` at least once.

The bug ignores the result of a send. If an outage outlasts the delivery timeout, the record is committed but lost.
"""

from confluent_kafka import Consumer, KafkaError, KafkaException, Message

from common import new_producer, options, poll, position_after, stopping, supervise


def check_result(error: KafkaError | None, _: Message) -> None:
    if error is not None:
        raise KafkaException(error)


def copy(consumer: Consumer) -> None:
    producer = new_producer({"delivery.timeout.ms": "2000"})
    consumer.subscribe(["input"])
    while not stopping.is_set():
        if (message := poll(consumer)) is None:
            continue
        producer.produce("output", message.value(), on_delivery=None if options.bug else check_result)
        producer.flush()
        consumer.commit(offsets=[position_after(message)], asynchronous=False)


supervise(copy)

"""An at-least-once application for the chaos tests: `processor_librdkafka.py BOOTSTRAP`.

It writes the records of `input` to `output` in upper case, and exits on any error that is not expected.
"""

import logging
import sys

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer


def check_delivery(error: KafkaError | None, _: Message) -> None:
    if error is not None:
        raise KafkaException(error)


def process(bootstrap: str) -> None:
    producer = Producer({"bootstrap.servers": bootstrap})
    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": "processor",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
        }
    )
    consumer.subscribe(["input"])
    while True:
        message = consumer.poll(1)
        if message is None:
            continue
        if message.error():
            raise KafkaException(message.error())
        producer.produce("output", message.value().upper(), on_delivery=check_delivery)
        producer.flush()
        try:
            consumer.commit(message, asynchronous=False)
        except KafkaException as error:
            logging.warning("a later commit covers the record, or it is delivered again: %s", error)


process(sys.argv[1])

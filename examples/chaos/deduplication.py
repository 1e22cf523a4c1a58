"""Charges each order in `input` once, by writing it to `output`.

The bug does not remember the orders that it has charged. After a failed commit, the consumer receives an order again.
"""

from confluent_kafka import Consumer

from common import new_producer, options, poll, position_after, stopping, supervise

# A real application keeps these ids in its database, in one transaction with the charge.
charged: set[bytes | None] = set()


def charge(consumer: Consumer) -> None:
    producer = new_producer({"enable.idempotence": True})
    consumer.subscribe(["input"])
    while not stopping.is_set():
        if (message := poll(consumer)) is None:
            continue
        order = message.value()
        if options.bug or order not in charged:
            producer.produce("output", order)
            producer.flush()
            charged.add(order)
        consumer.commit(offsets=[position_after(message)], asynchronous=False)


supervise(charge)

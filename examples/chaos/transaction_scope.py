"""Copies `input` to `output` exactly once.

The bug writes the output with a second producer, outside the transaction. If the transaction aborts, the output stays
and is written again.
"""

from confluent_kafka import Consumer

from common import new_producer, options, poll, position_after, send, stopping, supervise


def copy(consumer: Consumer) -> None:
    producer = new_producer({"transactional.id": "example"})
    output = new_producer({"enable.idempotence": True}) if options.bug else producer
    producer.init_transactions()
    consumer.subscribe(["input"])
    while not stopping.is_set():
        if (message := poll(consumer)) is None:
            continue
        producer.begin_transaction()
        send(output, message.value())
        producer.send_offsets_to_transaction([position_after(message)], consumer.consumer_group_metadata())
        producer.commit_transaction()


supervise(copy)

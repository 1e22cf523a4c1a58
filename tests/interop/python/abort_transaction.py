"""Writes records to a topic in a transaction, and aborts it. Arguments: BOOTSTRAP TOPIC."""

import sys

from confluent_kafka import Producer

bootstrap, topic = sys.argv[1:]
producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": "aborting"})
producer.init_transactions()
producer.begin_transaction()
for key in range(10):
    producer.produce(topic, "tea coffee", str(key))
assert producer.flush() == 0
producer.abort_transaction()

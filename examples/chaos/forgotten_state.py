"""Writes the running total of `input`, which has one partition, to `output` at least once.

The bug keeps the records that it has added up only in memory. After a restart, the total starts again from zero.
"""

import sqlite3

from confluent_kafka import Consumer

from common import new_producer, options, poll, position_after, send, stopping, supervise

database = sqlite3.connect(":memory:" if options.bug else "amounts.db", isolation_level=None)
database.execute("CREATE TABLE IF NOT EXISTS amounts (position PRIMARY KEY, amount)")


def add_up(consumer: Consumer) -> None:
    producer = new_producer({"enable.idempotence": True})
    consumer.subscribe(["input"])
    while not stopping.is_set():
        if (message := poll(consumer)) is None:
            continue
        database.execute("REPLACE INTO amounts VALUES (?, ?)", (message.offset(), int(message.value() or 0)))
        [(total,)] = database.execute("SELECT SUM(amount) FROM amounts WHERE position <= ?", (message.offset(),))
        send(producer, str(total))
        consumer.commit(offsets=[position_after(message)], asynchronous=False)


supervise(add_up)

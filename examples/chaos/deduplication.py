"""Charges each order in `input` once, by adding it to the database `charges.db`.

The bug does not look for an earlier charge. After a failed commit, the consumer receives an order again.
"""

import sqlite3

from confluent_kafka import Consumer

from common import options, poll, position_after, stopping, supervise

database = sqlite3.connect("charges.db", isolation_level=None)
database.execute(f"CREATE TABLE IF NOT EXISTS charges (order_id {'' if options.bug else 'UNIQUE'})")


def charge(consumer: Consumer) -> None:
    consumer.subscribe(["input"])
    while not stopping.is_set():
        if (message := poll(consumer)) is None:
            continue
        database.execute("INSERT OR IGNORE INTO charges VALUES (?)", (int(message.value() or 0),))
        consumer.commit(offsets=[position_after(message)], asynchronous=False)


supervise(charge)

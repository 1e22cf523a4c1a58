"""Runs confluent-kafka consumers: python_worker.py BOOTSTRAP CLIENT. `Worker` in workers.py has the commands."""

import os
import sys
import threading
import time

from confluent_kafka import Consumer


def report(*words: object) -> None:
    # A single write keeps the lines of several threads apart.
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def consume(stop: threading.Event, member: str, group: str, *more_settings: str) -> None:
    protocol = "classic" if sys.argv[2].endswith("-classic") else "consumer"
    settings = {"bootstrap.servers": sys.argv[1], "group.id": group, "group.protocol": protocol, "client.id": member}
    consumer = Consumer({**settings, **dict(setting.split("=") for setting in more_settings)})
    consumer.subscribe(["input"])
    while not stop.is_set():
        record = consumer.poll(0.1)
        if record is None:
            continue
        if error := record.error():
            report(member, "failed", error.str())
            break
        report(member, "record", record.partition(), int(time.time() * 1000))
    consumer.close()


def main() -> None:
    stops: dict[str, threading.Event] = {}
    for line in sys.stdin:
        command, member, *rest = line.split()
        if command == "start":
            stops[member] = threading.Event()
            threading.Thread(target=consume, args=[stops[member], member, *rest], daemon=True).start()
        else:
            stops.pop(member).set()


if __name__ == "__main__":
    main()

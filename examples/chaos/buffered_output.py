"""Appends each record of `input` to the file `output.txt` at least once.

The bug commits while the line is still in the file's buffer. A graceful stop writes the buffer, and a kill loses it.
"""

import os
from pathlib import Path

from confluent_kafka import Consumer

from common import options, poll, position_after, stopping, supervise


def archive(consumer: Consumer) -> None:
    consumer.subscribe(["input"])
    with Path("output.txt").open("ab") as file:
        while not stopping.is_set():
            if (message := poll(consumer)) is None:
                continue
            file.write((message.value() or b"") + b"\n")
            if not options.bug:
                file.flush()
                os.fsync(file.fileno())
            consumer.commit(offsets=[position_after(message)], asynchronous=False)


supervise(archive)

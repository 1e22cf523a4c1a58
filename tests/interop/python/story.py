"""Shared code of the Python scenarios: the test records and the reporting of checks."""

import json
import os
import sys
import time
import traceback
from contextlib import contextmanager
from typing import NamedTuple

CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
COUNT = 100
PER_PARTITION = 10
TIMEOUT_S = 60
START_MS = int(time.time() * 1000)


class Record(NamedTuple):
    """A record as it is produced and as it must be consumed."""

    offset: int
    timestamp_ms: int
    key: bytes | None
    value: bytes | None
    headers: list


def records(codec):
    """Returns the test records. Some have a null key, some a null value, and all have a duplicate header key."""
    return [
        Record(
            offset=n,
            timestamp_ms=START_MS + n,
            key=None if n % 10 == 0 else f"key-{n}".encode(),
            value=None if n % 10 == 5 else f"{codec} {n} ".encode() * 5,
            headers=[("n", str(n).encode()), ("n", b"again")],
        )
        for n in range(COUNT)
    ]


def values(*transactions):
    """Returns the record values that the given transactions write to each partition."""
    return [f"{transaction} {n}".encode() for transaction in transactions for n in range(PER_PARTITION)]


@contextmanager
def check(name):
    """Runs the block as a check and prints the result as one JSON line. A failure exits the process with code 1."""
    try:
        yield
    except BaseException as error:
        print(json.dumps({"check": name, "ok": False, "error": f"{type(error).__name__}: {error}"}), flush=True)
        traceback.print_exc()
        # Exit immediately, because closing a client is slow when the server does not respond.
        os._exit(1)
    print(json.dumps({"check": name, "ok": True}), flush=True)


def equal(expected, found):
    """Asserts equality. For lists, reports only the first difference."""
    if isinstance(expected, list):
        for at, (left, right) in enumerate(zip(expected, found, strict=False)):
            assert left == right, f"at {at}: expected {left}, found {right}"
        expected, found = f"{len(expected)} records", f"{len(found)} records"
    assert expected == found, f"expected {expected}, found {found}"


def arguments():
    """Returns the scenario name, the bootstrap address and the name of the topic to create."""
    if len(sys.argv) != 4 or sys.argv[1] not in ("records", "transactions"):
        sys.exit(f"usage: {sys.argv[0]} records|transactions BOOTSTRAP NAME")
    return sys.argv[1:]

#!/usr/bin/env python3
"""Rolls a Kafka Streams 4.4.0 application with three instances, nine tasks and one standby each, in three ways.

`disk` and `no-disk` stop an instance before they start its successor. `new-first` starts the successor first.
The next step follows when the new instance is RUNNING, or with --recipe as docs/kubernetes.md describes.
"""

import argparse
import sys
from contextlib import ExitStack

from processes import FIRST_PORT, ROOT, launch, new_directory, start_kafka, start_streamkeeper

KINDS = ["disk", "no-disk", "new-first"]
JARS = ROOT / "tests/interop/java/target"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="a Streamkeeper binary, or 'kafka' for Kafka 4.4.0")
    parser.add_argument("--recipe", action="store_true")
    parser.add_argument("--kind", choices=KINDS, action="append")
    parser.add_argument("--port", type=int, default=FIRST_PORT)
    arguments = parser.parse_args()
    directory = new_directory(f"rolls-{arguments.port}")
    bootstrap, http = f"127.0.0.1:{arguments.port}", f"127.0.0.1:{arguments.port + 1}"
    java = ["java", "-Xmx400m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
    java += ["-Dorg.slf4j.simpleLogger.defaultLogLevel=info", "-Dorg.slf4j.simpleLogger.showDateTime=true"]
    java += ["-cp", f"{JARS}/client-4.4.0/*:{JARS}/lib/*", f"{ROOT}/benches/pauses/Roll.java"]
    recipe = [arguments.binary, http] if arguments.recipe else []
    with ExitStack() as stack:
        if arguments.binary == "kafka":
            start_kafka(stack, directory, arguments.port)
        else:
            start_streamkeeper(stack, directory, arguments.binary, [f"--listen={bootstrap}"], http)
        rolls = [
            launch(stack, [*java, kind, bootstrap, directory, *recipe], directory / f"{kind}.log")
            for kind in arguments.kind or KINDS
        ]
        for roll in rolls:
            print(roll.communicate()[0] or f"a roll has failed; see {directory}\n", end="", flush=True)
        return any(roll.returncode for roll in rolls)


if __name__ == "__main__":
    sys.exit(main())

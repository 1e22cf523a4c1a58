#!/usr/bin/env python3
"""Measures how long the assignments of a large streams group delay the requests of other clients.

The group has 1,000 members in three zones, and 50,000 tasks, half of them stateful with one standby. Meanwhile another
client fetches the offsets of another group in a loop. Its slowest request is an upper bound of the time for which the
assignment held the sequencer.
"""

import argparse
import random
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import programs
from heartbeats import HeartbeatSubject
from scenarios import ZONES
from simulation import Event, Replica, Scenario, Start, Stop, Subtopology, World
from wire import NULL, Connection, text

OFFSET_FETCH = 9
INSTANCES = [Start(f"i{number}", 4, ZONES[number % len(ZONES)]) for number in range(250)]
TOPOLOGY = [Subtopology(5_000, stateful=index % 2 == 0) for index in range(10)]
CHANGES: dict[str, Sequence[Event]] = {
    "a new group": INSTANCES,
    "one more instance": [Start("extra", 4, ZONES[0])],
    "one instance stops": [Stop(INSTANCES[0].name)],
    "a zone stops": [Stop(start.name) for start in INSTANCES if start.zone == ZONES[1]],
}


def measure(subject: HeartbeatSubject, bystander: Connection) -> tuple[float, float]:
    """Returns the time until a member has the new assignment, and the bystander's longest wait, in seconds."""
    started, longest = time.perf_counter(), 0.0
    with ThreadPoolExecutor(1) as executor:
        assignment = executor.submit(subject.await_assignment)
        while not assignment.done():
            sent = time.perf_counter()
            bystander.ask(OFFSET_FETCH, 6, text("bystander") + NULL)
            longest = max(longest, time.perf_counter() - sent)
        assignment.result()
    return time.perf_counter() - started, longest


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="the streamkeeper binary")
    with programs.streamkeeper(parser.parse_args().binary) as broker, closing(Connection(broker.address)) as bystander:
        world = World(Scenario("large", TOPOLOGY, INSTANCES, {}), random.Random(0))
        subject = HeartbeatSubject(broker, "highly_available")
        subject.begin(world)
        for name, events in CHANGES.items():
            for event in events:
                world.apply(event)
            subject.change_members(world)
            assigned_s, longest_s = measure(subject, bystander)
            print(f"{name:20} assigned after {assigned_s * 1e3:4.0f} ms, longest wait {longest_s * 1e3:5.1f} ms")
            world.adopt(subject.assign(world))
            # All replicas catch up at once, and the members report that.
            for instance in world.live.values():
                instance.disk = {
                    task: Replica(0) for task in (instance.holding.active | instance.holding.passive) & world.stateful
                }
            world.end_offset += 1
            world.adopt(subject.assign(world))


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Measures the broker's CPU time for doubling a streams group, with one standby per task and two warm-ups at a time.

A warm-up catches up at once. The instances that a move concerns send heartbeats, and all others every ten seconds.
Idle heartbeats cost the same with or without a scale-out, and would hide the cost of its steps.
"""

import argparse
import itertools
import random
import time
from collections import defaultdict
from collections.abc import Collection

import programs
from heartbeats import HeartbeatSubject
from simulation import Holding, Replica, Scenario, Start, Subtopology, Task, World

TASKS_PER_INSTANCE = 20
IDLE_HEARTBEAT_S = 10


class Group:
    def __init__(self, broker: programs.Broker, task_count: int) -> None:
        self.world = World(Scenario("scale-out", [Subtopology(task_count // 10)] * 10, [], {}), random.Random(0))
        self._subject = HeartbeatSubject(broker, "highly_available")
        self._subject.begin(self.world)
        self._holders: defaultdict[Task, set[str]] = defaultdict(set)

    def add_instances(self, prefix: str) -> None:
        """Returns when no instance gets another task."""
        names = [f"{prefix}{number}" for number in range(len(self.world.tasks) // TASKS_PER_INSTANCE)]
        for name in names:
            self.world.apply(Start(name, 1))
        self._subject.change_members(self.world)
        ring = itertools.cycle(sorted(names, key=lambda name: self.world.live[name].member_ids))
        while self._restore(self.world.live) or self._restore(self.world.live):
            idle_count, deadline = 0, time.monotonic() + IDLE_HEARTBEAT_S
            while idle_count < len(names) and time.monotonic() < deadline:
                name = next(ring)
                new_tasks = self._restore([name])
                self._restore({holder for task in new_tasks for holder in self._holders[task]})
                idle_count = 0 if new_tasks else idle_count + 1

    def _restore(self, names: Collection[str]) -> set[Task]:
        """Lets the instances fetch their tasks and catch up. Returns the tasks that are new to one of them."""
        instances, new_tasks = [self.world.live[name] for name in names], set[Task]()
        for name, instance, holding in zip(names, instances, self._subject.assign_only(instances), strict=True):
            held = _held(holding)
            for task in instance.disk.keys() - held:
                self._holders[task].remove(name)
            for task in held - instance.disk.keys():
                self._holders[task].add(name)
                new_tasks.add(task)
            instance.holding, instance.disk = holding, {task: Replica(0) for task in held}
        return new_tasks


def _held(holding: Holding) -> frozenset[Task]:
    return holding.active | holding.passive


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="the streamkeeper binary")
    parser.add_argument("tasks", type=int, nargs="*", default=[1_000, 10_000], help="the sizes of the groups")
    arguments = parser.parse_args()
    for task_count in arguments.tasks:
        with programs.streamkeeper(arguments.binary) as broker:
            group = Group(broker, task_count)
            group.add_instances("old")
            before = broker.cpu_seconds()
            group.add_instances("new")
            if group.world.imbalance(group.world.stateful):
                raise RuntimeError("the scale-out has not ended")
            print(f"{task_count:6} tasks: {broker.cpu_seconds() - before:.2f} s of CPU")


if __name__ == "__main__":
    main()

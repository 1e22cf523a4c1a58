#!/usr/bin/env python3
"""Measures how long groups make no progress, on Streamkeeper and then on Kafka."""

import argparse
import os
import statistics
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from processes import FIRST_PORT, new_directory, start_kafka, start_streamkeeper
from traffic import Traffic
from workers import INTEROP_CLIENTS, PARTITIONS, TIMEOUT_S, InteropWorker, MemberFailedError, Progress, Worker

CLIENTS = {
    "classic": ["java", "streams-classic", "confluent-kafka-classic", *INTEROP_CLIENTS],
    "new": ["confluent-kafka", "streams", "streams-eos"],
}
ROUNDS = 5
# No round starts after this time. On Kafka, each stop of a classic Streams instance takes 45 s.
ROUNDS_S_MAX = 90
KAFKA_HEARTBEAT_INTERVAL_S = 5.0
STATIC = "group.instance.id=one"

# The samples of each scenario.
Seconds = dict[str, list[float]]
AnyWorker = Worker | InteropWorker


def warm_up(client: str, workers: list[AnyWorker], progress: Progress) -> None:
    """Keeps the start of a process, such as class loading, out of the measurements."""
    members = {f"{client}-warm{index}": worker for index, worker in enumerate(workers)}
    for member, worker in members.items():
        worker.send("start", member, member)
    for member, worker in members.items():
        progress.wait(member, 0)
        worker.send("stop", member)
    time.sleep(2)


def run_scenarios(client: str, workers: list[AnyWorker], progress: Progress) -> Seconds:
    stayer, mover = workers
    group, sole_group, static_group = f"{client}-dynamic", f"{client}-sole", f"{client}-static"
    first = f"{client}-first"
    seconds: Seconds = defaultdict(list)

    began = stayer.send("start", first, group)
    seconds["First start"].append(progress.wait(first, began) - began)

    rounds_end = time.time() + ROUNDS_S_MAX
    for index in range(ROUNDS):
        if time.time() > rounds_end:
            break
        # The rounds meet different phases of the heartbeat interval.
        rest = 1 + (index + 0.5) / ROUNDS * KAFKA_HEARTBEAT_INTERVAL_S + index * 0.1
        second = f"{client}-second{index}"
        time.sleep(rest)
        began = mover.send("start", second, group)
        seconds["Scale-out"].append(progress.wait(second, began, PARTITIONS // 2) - began)
        moves = zip(progress.first(second, began), progress.times[first], strict=True)
        seconds["Pause of a moved partition"].append(max(at - before[-1] for at, before in moves if at))
        time.sleep(rest)
        began = mover.send("stop", second)
        seconds["Graceful stop"].append(progress.wait(first, began) - began)

    # One kill ends a member of each of three groups, so that their session timeouts run together.
    victim, sole_victim, static_victim = f"{client}-victim", f"{client}-sole-victim", f"{client}-static-victim"
    progress.wait(sole_victim, mover.send("start", sole_victim, sole_group))
    has_static = client not in INTEROP_CLIENTS
    if has_static:
        progress.wait(static_victim, mover.send("start", static_victim, static_group, STATIC))
    progress.wait(victim, mover.send("start", victim, group), PARTITIONS // 2)
    time.sleep(3)
    killed = time.time()
    mover.kill()
    successor = f"{client}-successor"
    stayer.send("start", successor, sole_group, f"client.id={sole_victim}")
    restarted = restart_static_member(static_group, stayer, progress) if has_static else None
    seconds["`kill -9`"].append(progress.wait(first, killed) - killed)
    seconds["Restart of the only member"].append(progress.wait(successor, killed) - killed)
    if restarted:
        seconds["Restart of a static member"].append(restarted - killed)
    return seconds


def restart_static_member(group: str, worker: AnyWorker, progress: Progress) -> float:
    """Retries like a supervisor while the broker rejects the member. Returns when it has processed every partition."""
    for attempt in range(TIMEOUT_S // 2):
        member = f"{group}-restarted{attempt}"
        try:
            return progress.wait(member, worker.send("start", member, group, STATIC))
        except MemberFailedError:
            worker.send("stop", member)
            time.sleep(2)
    raise TimeoutError(f"the static member of {group} could not rejoin")


def measure(stack: ExitStack, directory: Path, bootstrap: str, clients: list[str]) -> dict[str, Seconds]:
    """Runs the scenarios with all clients side by side."""
    progress = Progress()
    groups = [f"streams-eos-{group}" for group in ("warm0", "warm1", "dynamic", "sole", "static")]
    Traffic(stack, bootstrap, groups, progress)
    workers: dict[str, list[AnyWorker]] = {}
    for client in clients:
        kind = InteropWorker if client in INTEROP_CLIENTS else Worker
        logs = [directory / f"{client}-{index}.log" for index in range(2)]
        workers[client] = [kind(stack, client, bootstrap, progress, log) for log in logs]
    with ThreadPoolExecutor(len(clients)) as pool:
        list(pool.map(lambda client: warm_up(client, workers[client], progress), clients))
        runs = {}
        for client in clients:
            runs[client] = pool.submit(run_scenarios, client, workers[client], progress)
            time.sleep(1.5)
    print(f"{directory.name}: load average {os.getloadavg()[1]:.1f} on {os.cpu_count()} CPUs, logs in {directory}")
    return {client: run.result() for client, run in runs.items()}


def cell(samples: list[float]) -> str:
    spread = f" ({min(samples):.2f} to {max(samples):.2f})" if len(samples) > 1 else ""
    return f"{statistics.median(samples):.2f}{spread}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--port", type=int, default=FIRST_PORT, help="the first of four free ports")
    parser.add_argument("--protocols", choices=CLIENTS, default="classic")
    parser.add_argument("binary")
    parser.add_argument("serve_arguments", nargs=argparse.REMAINDER)
    options = parser.parse_args()
    clients = CLIENTS[options.protocols]

    with ExitStack() as stack:
        directory, bootstrap = new_directory("streamkeeper"), f"127.0.0.1:{options.port}"
        start_streamkeeper(stack, directory, options.binary, [f"--listen={bootstrap}", *options.serve_arguments])
        streamkeeper = measure(stack, directory, bootstrap, clients)
    with ExitStack() as stack:
        directory = new_directory("kafka")
        start_kafka(stack, directory, options.port + 1)
        kafka = measure(stack, directory, f"127.0.0.1:{options.port + 1}", clients)

    print("\n| Client | Scenario | Kafka, s | Streamkeeper, s | Ratio |\n|---|---|---|---|---|")
    for client in clients:
        for scenario, ours in streamkeeper[client].items():
            theirs = kafka[client][scenario]
            ratio = statistics.median(ours) / statistics.median(theirs)
            print(f"| {client} | {scenario} | {cell(theirs)} | {cell(ours)} | {ratio:.3f} |")


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Plays the same simulated deployments against Streamkeeper's task assignors and Kafka Streams' classic one.

Run `cargo test --test interop handover` first to download the jars. Lower is better in every column.
"""

import argparse
from collections.abc import Mapping
from dataclasses import astuple, fields

import programs
from heartbeats import HeartbeatSubject
from scenarios import NAMED, history
from simulation import Scores, Subject, play

DRAWS = 5  # plays of each named scenario, with different ids


def print_row(scenario: str, subject: str, cells: tuple[object, ...]) -> None:
    print(f"{scenario:20}{subject:17}", *(f"{cell!s:>21}" for cell in cells), flush=True)


def compare(subjects: Mapping[str, Subject], seed_count: int) -> None:
    plays = {scenario.name: [(scenario, draw) for draw in range(DRAWS)] for scenario in NAMED}
    plays[f"{seed_count} random"] = [(history(seed), 0) for seed in range(seed_count)]
    totals = dict.fromkeys(subjects, Scores())
    print_row("scenario", "assignor", tuple(field.name for field in fields(Scores)))
    for title, listed in plays.items():
        for name, subject in subjects.items():
            scores = sum((play(scenario, subject, draw) for scenario, draw in listed), Scores())
            totals[name] += scores
            print_row(title, name, astuple(scores))
    for name, scores in totals.items():
        print_row("total", name, astuple(scores))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="the streamkeeper binary")
    parser.add_argument("--seeds", type=int, default=20, help="the number of random histories (default: 20)")
    arguments = parser.parse_args()
    with programs.streamkeeper(arguments.binary) as broker, programs.classic_assignor() as classic:
        subjects: dict[str, Subject] = {
            "highly_available": HeartbeatSubject(broker, "highly_available"),
            "Kafka's classic": classic,
            "sticky": HeartbeatSubject(broker, "sticky"),
        }
        compare(subjects, arguments.seeds)


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Checks that Streamkeeper tells a lost host from a frozen process. Run it in a new network namespace: unshare -rn."""

import signal
import socket
import subprocess
import sys
import time
from contextlib import ExitStack

from check_faults import groups_with
from processes import FIRST_PORT, launch, new_directory, start_streamkeeper
from traffic import Traffic
from workers import PARTITIONS, Progress, Worker

CLIENTS = ["java", "confluent-kafka-classic", "confluent-kafka", "streams-eos-classic", "streams"]
BROKER_IP, VICTIM_IP = "192.0.2.1", "192.0.2.2"
FREEZE_S = 30
SHORT_OUTAGE_S = 6
TAKEOVER_S_MAX = 13


def ip(*commands: str, prefix: tuple[str, ...] = ()) -> None:
    subprocess.run([*prefix, "ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)


def main() -> None:
    if len(sys.argv) != 2 or any(name.startswith(("en", "eth", "wl")) for _, name in socket.if_nameindex()):
        sys.exit("usage: unshare -rn check_lost_host.py BINARY")
    with ExitStack() as stack:
        directory, bootstrap = new_directory("lost-host"), f"{BROKER_IP}:{FIRST_PORT}"
        victim_host = launch(stack, ["unshare", "-n", "sh", "-c", "echo && exec cat"], directory / "host.log")
        assert victim_host.stdout
        victim_host.stdout.readline()
        on_victim_host = ("nsenter", "-n", "-t", str(victim_host.pid))
        ip(f"link add broker type veth peer victim netns {victim_host.pid}", f"addr add {BROKER_IP}/24 dev broker")
        ip("link set lo up", "link set broker up")
        ip(f"addr add {VICTIM_IP}/24 dev victim", "link set victim up", prefix=on_victim_host)

        start_streamkeeper(stack, directory, sys.argv[1], [f"--listen={bootstrap}"])
        log = stack.enter_context((directory / "broker.log").open())
        progress = Progress()
        Traffic(stack, bootstrap, ["streams-eos-classic"], progress)
        victims = []
        for client in CLIENTS:
            for role, prefix in [("witness", ()), ("victim", on_victim_host)]:
                worker = Worker(stack, client, bootstrap, progress, directory / f"{client}-{role}.log", prefix)
                progress.wait(f"{client}-{role}", worker.send("start", f"{client}-{role}", client), PARTITIONS // 2)
            victims.append(worker.process)

        def nobody_is_removed(fault: str) -> bool:
            now = time.time()
            for client in CLIENTS:
                progress.wait(f"{client}-victim", now, PARTITIONS // 2)
            time.sleep(TAKEOVER_S_MAX)
            removed = groups_with("member removed", log.read())
            print(f"{fault} removes {removed or 'nobody'}", flush=True)
            return not removed

        for number, seconds in [(signal.SIGSTOP, FREEZE_S), (signal.SIGCONT, 0)]:
            for victim in victims:
                victim.send_signal(number)
            time.sleep(seconds)
        has_passed = nobody_is_removed(f"a freeze of {FREEZE_S} s")

        # The host drops what it sends, so nothing tells the broker.
        drop, restore = (f"route {verb} blackhole {BROKER_IP}/32" for verb in ("add", "del"))
        ip(drop, prefix=on_victim_host)
        time.sleep(SHORT_OUTAGE_S)
        ip(restore, prefix=on_victim_host)
        has_passed &= nobody_is_removed(f"an outage of {SHORT_OUTAGE_S} s")

        lost = time.time()
        ip(drop, prefix=on_victim_host)
        for client in CLIENTS:
            takeover_s = progress.wait(f"{client}-witness", lost) - lost
            print(f"{client} takes over from a lost host after {takeover_s:.1f} s")
            has_passed &= takeover_s <= TAKEOVER_S_MAX
    sys.exit(not has_passed)


if __name__ == "__main__":
    main()

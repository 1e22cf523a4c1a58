#!/usr/bin/env python3
"""Checks which faults make Streamkeeper remove a group member. Needs Linux, strace, confluent-kafka, Java and Maven."""

import argparse
import re
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial

from processes import FIRST_PORT, launch, new_directory, start_streamkeeper
from proxy import HOST, Proxy
from traffic import Traffic
from workers import PARTITIONS, Progress, Worker

# Each client has a group of the same name, with a member for each role. Each role has its own proxy.
CLIENTS = ["confluent-kafka", "streams-eos", "share", "java", "confluent-kafka-classic", "streams-eos-classic"]
ROLES = ["witness", "victim"]
EXACTLY_ONCE_CLIENTS = [client for client in CLIENTS if "-eos" in client]
# The victims of these additional groups nearly always have an open transaction.
LONG_GROUPS = {f"long-{client}": client for client in EXACTLY_ONCE_CLIENTS}
LONG_SETTINGS = ["commit.interval.ms=10000", "transaction.timeout.ms=120000"]
# A removal follows its cause within this time.
REMOVAL_DELAY_S = 11
# The longest reconnect backoff of librdkafka.
RECONNECT_S_MAX = 10
# Well below both the session timeout of 45 s and the long transaction timeout.
TAKEOVER_S_MAX = 25


class Deployment:
    """A broker, and the groups that reach it through the proxies."""

    def __init__(self, stack: ExitStack, binary: str, port: int, serve_arguments: list[str]) -> None:
        self.directory = new_directory("faults")
        self.has_failed = False
        listeners = f"DIRECT://{HOST}:{port},WITNESS://{HOST}:{port + 1},VICTIM://{HOST}:{port + 2}"
        advertised = f"DIRECT://{HOST}:{port},WITNESS://{HOST}:{port + 3},VICTIM://{HOST}:{port + 4}"
        protocols = "DIRECT:PLAINTEXT,WITNESS:PLAINTEXT,VICTIM:PLAINTEXT"
        settings = {"listeners": listeners, "advertised.listeners": advertised}
        settings["listener.security.protocol.map"] = protocols
        arguments = [*(f"--override={name}={value}" for name, value in settings.items()), *serve_arguments]
        # This stack closes after the clients have stopped, even if the broker is restarted.
        broker_stack = stack.enter_context(ExitStack())
        self.start_broker = partial(start_streamkeeper, broker_stack, self.directory, binary, arguments)
        self.broker = self.start_broker()
        self._log = stack.enter_context((self.directory / "broker.log").open())

        self.proxies = {"witness": Proxy(port + 3, port + 1), "victim": Proxy(port + 4, port + 2)}
        self.progress = Progress()
        self.traffic = Traffic(stack, f"{HOST}:{port}", [*EXACTLY_ONCE_CLIENTS, *LONG_GROUPS], self.progress)
        self.workers: dict[tuple[str, str], Worker] = {}
        for client in CLIENTS:
            for role, proxy in self.proxies.items():
                log = self.directory / f"{client}-{role}.log"
                self.workers[client, role] = Worker(stack, client, proxy.address, self.progress, log)
                self.workers[client, role].send("start", f"{client}-{role}", client)

    def wait_for_all_members(self) -> float:
        """Returns the seconds until every member has processed its half."""
        now = time.time()
        members = [f"{client}-{role}" for client in CLIENTS for role in ROLES]
        return max(self.progress.wait(member, now, PARTITIONS // 2) for member in members) - now

    def signal_victims(self, number: signal.Signals) -> None:
        for client in CLIENTS:
            self.workers[client, "victim"].process.send_signal(number)

    def new_log(self) -> str:
        """What the broker has logged since the last call."""
        return self._log.read()

    def expect(self, is_met: bool, expectation: str, observation: str) -> None:
        self.has_failed |= not is_met
        print(f"{'ok    ' if is_met else 'FAILED'} {expectation}: {observation}", flush=True)


def groups_with(message: str, log: str) -> list[str]:
    """The group of each log line with this message."""
    return sorted(re.findall(rf'{message}.* group_id="([^"]+)"', log))


def hold_bytes(deployment: Deployment) -> None:
    deployment.proxies["victim"].hold()
    time.sleep(8)
    deployment.proxies["victim"].release()


def suspend_processes(deployment: Deployment) -> None:
    deployment.signal_victims(signal.SIGSTOP)
    time.sleep(8)
    deployment.signal_victims(signal.SIGCONT)


def cut(deployment: Deployment, roles: list[str], seconds: float, *, reset: bool) -> None:
    for role in roles:
        deployment.proxies[role].stop(reset=reset)
    time.sleep(seconds)
    for role in roles:
        deployment.proxies[role].start()


def restart_broker(deployment: Deployment) -> None:
    deployment.broker.terminate()
    deployment.broker.wait()
    deployment.broker = deployment.start_broker()


def delay_fsyncs(deployment: Deployment) -> None:
    """Lasts longer than the longest default commit interval, the 30 s of at-least-once Streams."""
    log = deployment.directory / "strace.log"
    command = ["strace", "-f", "-e", "trace=fdatasync", "-e", "inject=fdatasync:delay_enter=3s"]
    with ExitStack() as stack:
        strace = launch(stack, [*command, "-p", str(deployment.broker.pid)], log)
        time.sleep(32)
        strace.terminate()
        strace.wait()
    if "(DELAYED)" not in log.read_text():
        raise RuntimeError(f"strace delayed no fsync; see {log}")


HARMLESS_FAULTS: dict[str, Callable[[Deployment], None]] = {
    "an 8 s stall of one member's network": hold_bytes,
    "an 8 s stall of one member's process": suspend_processes,
    "a 10 s outage of all clients": partial(cut, roles=ROLES, seconds=10, reset=True),
    "a restart of the proxies": partial(cut, roles=ROLES, seconds=1, reset=False),
    "a restart of the broker": restart_broker,
    "an fsync delay of 3 s": delay_fsyncs,
}


def check_harmless_faults(deployment: Deployment) -> None:
    for name, fault in HARMLESS_FAULTS.items():
        fault(deployment)
        seconds = deployment.wait_for_all_members()
        time.sleep(REMOVAL_DELAY_S)
        # A client whose transaction has timed out gives up its member id, and replaces itself.
        removed = groups_with("member removed: (?!its instance has restarted)", deployment.new_log())
        deployment.expect(not removed, f"{name} removes nobody", f"removed {removed}, all work after {seconds:.1f} s")


def check_cut_member(deployment: Deployment) -> None:
    deployment.new_log()
    cut(deployment, ["victim"], 7, reset=True)
    log, deadline = "", time.time() + TAKEOVER_S_MAX
    while set(groups_with("member joined", log)) != set(CLIENTS) and time.time() < deadline:
        time.sleep(0.1)
        log += deployment.new_log()
    deployment.wait_for_all_members()
    removed, joined = groups_with("member removed", log), groups_with("member joined", log)
    is_met = removed == sorted(CLIENTS) and set(joined) == set(CLIENTS)
    deployment.expect(is_met, "a member that is cut off for 7 s rejoins", f"removed {removed}, joined {joined}")


def check_killed_members(deployment: Deployment) -> None:
    progress = deployment.progress
    for group, client in LONG_GROUPS.items():
        deployment.workers[client, "witness"].send("start", f"{group}-witness", group)
        deployment.workers[client, "victim"].send("start", f"{group}-victim", group, *LONG_SETTINGS)
    # Output shows that a victim has committed. Its next transaction begins with the next record.
    for group in LONG_GROUPS:
        progress.wait(f"{group}-victim", 0, PARTITIONS // 2)
    time.sleep(2)
    deployment.new_log()
    killed = time.time()
    deployment.signal_victims(signal.SIGKILL)

    groups = [*CLIENTS, *LONG_GROUPS]
    seconds = {group: progress.wait(f"{group}-witness", killed) - killed for group in groups}
    log = deployment.new_log()
    for group in groups:
        removals = groups_with("member removed", log).count(group)
        observation = f"removed {removals}, the survivor has all partitions after {seconds[group]:.1f} s"
        is_met = removals == 1 and seconds[group] < TAKEOVER_S_MAX
        deployment.expect(is_met, f"a killed member of {group} is removed early", observation)
    for group in LONG_GROUPS:
        reasons = re.findall(rf'transaction aborted transactional_id="{group}-[0-9a-f]{{8}}-.* reason="(.*)"', log)
        is_met = any("member was removed" in reason for reason in reasons)
        deployment.expect(is_met, f"the open transaction of {group} is aborted", str(reasons))


def check_output(deployment: Deployment) -> None:
    traffic = deployment.traffic
    traffic.stop_input()
    inputs = Counter((p, number) for p in range(PARTITIONS) for number in range(traffic.inputs_per_partition))
    deadline = time.time() + TAKEOVER_S_MAX
    for group, outputs in traffic.outputs.items():
        while len(outputs) < len(inputs) and time.time() < deadline:
            time.sleep(0.1)
        missing, extra = (inputs - outputs).total(), (outputs - inputs).total()
        observation = f"{len(inputs)} inputs, {missing} missing, {extra} extra"
        deployment.expect(outputs == inputs, f"the output of {group} has each input once", observation)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--port", type=int, default=FIRST_PORT, help="the first of five free ports")
    parser.add_argument("binary")
    parser.add_argument("serve_arguments", nargs=argparse.REMAINDER)
    options = parser.parse_args()

    with ExitStack() as stack:
        deployment = Deployment(stack, options.binary, options.port, options.serve_arguments)
        print(f"logs in {deployment.directory}", flush=True)
        deployment.wait_for_all_members()
        # First, because librdkafka gets more time for five minutes after the slow fsyncs.
        check_cut_member(deployment)
        check_harmless_faults(deployment)
        time.sleep(RECONNECT_S_MAX)
        check_killed_members(deployment)
        check_output(deployment)
    sys.exit(deployment.has_failed)


if __name__ == "__main__":
    main()

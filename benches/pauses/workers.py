"""The client processes, and a record of what their members have processed."""

import subprocess
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Sequence
from contextlib import ExitStack
from functools import cache
from pathlib import Path

from processes import ROOT, launch, new_directory

HERE = Path(__file__).resolve().parent
INTEROP = ROOT / "tests/interop"
INTEROP_CLIENTS = ["kafka-python", "aiokafka", "kafkajs", "franz-go", "sarama", "kafka-go"]
PARTITIONS = 4
TIMEOUT_S = 120


class MemberFailedError(Exception):
    pass


class Progress:
    """When each member processed records of each partition, and which members failed."""

    def __init__(self) -> None:
        self.times: dict[str, list[list[float]]] = defaultdict(lambda: [[] for _ in range(PARTITIONS)])
        self.failures: dict[str, str] = {}

    def first(self, member: str, after: float) -> list[float | None]:
        """For each partition, the first time after `after` at which the member processed a record."""
        return [next((at for at in times if at > after), None) for times in self.times[member]]

    def wait(self, member: str, after: float, partitions: int = PARTITIONS) -> float:
        """Returns the time by which the member has processed that many partitions."""
        deadline = time.time() + TIMEOUT_S
        while member not in self.failures:
            times = sorted(filter(None, self.first(member, after)))
            if len(times) >= partitions:
                return times[partitions - 1]
            if time.time() > deadline:
                raise TimeoutError(f"{member} did not process {partitions} partitions in {TIMEOUT_S} s")
            time.sleep(0.05)
        raise MemberFailedError(f"{member}: {self.failures[member]}")


class Worker:
    """A process that runs members of a Java client or of confluent-kafka. `prefix` is a command to run it with.

    It reads the commands `start MEMBER GROUP [SETTING=VALUE]...` and `stop MEMBER`. It prints
    `MEMBER record PARTITION MILLISECONDS` and `MEMBER failed TEXT`.
    """

    def __init__(
        self, stack: ExitStack, client: str, bootstrap: str, progress: Progress, log: Path, prefix: Sequence[str] = ()
    ) -> None:
        if client.startswith("confluent-kafka"):
            command = [sys.executable, f"{HERE}/python_worker.py"]
        else:
            command = ["java", f"-Djava.io.tmpdir={log.parent}", *_java_options(), "JavaWorker"]
        self.process = launch(stack, [*prefix, *command, bootstrap, client], log)
        threading.Thread(target=self._read, args=[progress], daemon=True).start()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def send(self, *words: str) -> float:
        """Sends a command, and returns the time."""
        now = time.time()
        print(*words, file=self.process.stdin, flush=True)
        return now

    def _read(self, progress: Progress) -> None:
        assert self.process.stdout
        for line in self.process.stdout:
            match line.split():
                case [member, "record", partition, milliseconds]:
                    progress.times[member][int(partition)].append(int(milliseconds) / 1000)
                case [member, "failed", *text]:
                    progress.failures[member] = " ".join(text)


class InteropWorker:
    """Obeys the same commands with a member program of the interop tests. Each member is a process of its own, and has
    its library's default client id."""

    def __init__(self, stack: ExitStack, client: str, bootstrap: str, progress: Progress, log: Path) -> None:
        self._command = ["env", "AUTO_COMMIT=1", "DEFAULT_TIMEOUTS=1", *_member_program(client), bootstrap, "classic"]
        self._stack, self._progress, self._log = stack, progress, log
        self._processes: dict[str, subprocess.Popen[str]] = {}

    def send(self, command: str, member: str, group: str = "", *_settings: str) -> float:
        now = time.time()
        if command == "start":
            process = launch(self._stack, [*self._command, group, member, "input"], self._log)
            self._processes[member] = process
            print(file=process.stdin, flush=True)
            threading.Thread(target=self._read, args=[process], daemon=True).start()
        elif stdin := self._processes.pop(member).stdin:
            stdin.close()
        return now

    def kill(self) -> None:
        for process in self._processes.values():
            process.kill()
            process.wait()

    def _read(self, process: subprocess.Popen[str]) -> None:
        assert process.stdout
        for line in process.stdout:
            match line.split():
                case [member, "read", partition, *_]:
                    self._progress.times[member][int(partition.removeprefix("input/"))].append(time.time())


def _member_program(client: str) -> list[str]:
    if client == "kafkajs":
        subprocess.run(["npm", "install", "--silent", "--no-package-lock"], cwd=INTEROP / "node", check=True)
        return ["node", f"{INTEROP}/node/member.js"]
    if client in ("kafka-python", "aiokafka"):
        return [sys.executable, f"{INTEROP}/python/member_{client.replace('-', '_')}.py"]
    program = ROOT / "target/pauses/go-client"
    subprocess.run(["go", "build", "-buildvcs=false", "-o", program], cwd=INTEROP / "go", check=True)
    return [str(program), "member" if client == "franz-go" else client]


@cache
def _java_options() -> list[str]:
    """Compiles the Java worker with the jars of the interop tests."""
    project = INTEROP / "java"
    if not (project / "target/lib").is_dir():
        subprocess.run(["mvn", "-q", "-B", "-f", project, "package"], check=True)
    classes = new_directory("classes")
    class_path = f"{classes}:{project}/target/client-4.4.0/*:{project}/target/lib/*"
    subprocess.run(["javac", "-proc:none", "-cp", class_path, "-d", classes, HERE / "JavaWorker.java"], check=True)
    jvm = ["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"]
    return [*jvm, "-Dorg.slf4j.simpleLogger.showDateTime=true", "-cp", class_path]

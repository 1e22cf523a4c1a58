"""Repeats a pytest session for `streamkeeper chaos`, without importing and collecting the tests again.

Each round runs in a process that is forked after collection, so no variable or client outlives its round. The session
and the command communicate through empty files in the chaos directory:

    runner-ID            The session can be repeated.
    repeat               The command wants rounds. The session exits when this file is removed.
    passed-N, failed-N   Round N has ended.
    next-N               The command wants round N + 1.
"""

from __future__ import annotations

import itertools
import os
import random
import stat
import sys
import tempfile
import threading
import time
import traceback
import uuid
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

POLL_SECONDS = 0.01
ORPHAN_SECONDS = 3
"""How long a process may outlive its round. A broker that was never stopped needs a moment to exit."""
PR_SET_CHILD_SUBREAPER = 36
SIDE_EFFECTS = {
    *("open", "os.mkdir", "os.remove", "os.rename", "os.truncate", "shutil.rmtree", "sqlite3.connect", "mmap.__new__"),
    *("os.fork", "os.posix_spawn", "os.system", "subprocess.Popen", "socket.connect"),
}
"""The audit events that can set up state outside the process. Later rounds would find that state already used."""


class Repeater:
    """A pytest plugin. It must be created before the first conftest.py is imported."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._initial_files = _open_files()
        self._initial_random_state = random.getstate()
        self._side_effect: str | None = None
        self._is_collecting = True
        tempfile.gettempdir()  # The first call writes a file.
        sys.addaudithook(self._audit)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> None:
        """Return in each process that is to run the tests."""
        self._is_collecting = False
        if session.testsfailed or session.config.option.collectonly or not self._directory.is_dir():
            return
        if obstacle := self._obstacle(session.config):
            print(f"Streamkeeper: this session cannot be repeated in one process: {obstacle}", file=sys.stderr)
            return
        (self._directory / f"runner-{uuid.uuid4().hex}").touch()
        if not (self._directory / "repeat").exists():
            return

        random_state = random.getstate()
        self._fork_rounds()
        # A fork reseeds the generator, which would undo a seed that was set at import.
        if random_state != self._initial_random_state:
            random.setstate(random_state)

    def _audit(self, event: str, arguments: tuple[Any, ...]) -> None:
        if self._is_collecting and event in SIDE_EFFECTS and not _is_harmless(event, arguments):
            self._side_effect = self._side_effect or f"{event} {arguments[0] if arguments else ''}"

    def _obstacle(self, config: pytest.Config) -> str | None:
        """Return the reason why a round could differ from a new process."""
        if config.pluginmanager.has_plugin("dsession"):
            return "it uses xdist"
        if threading.active_count() > 1 or len(list(Path("/proc/self/task").glob("*"))) > 1:
            return "collection left a broker, client or thread running"
        if self._side_effect:
            return f"collection had a side effect ({self._side_effect})"
        if _open_files() - self._initial_files:
            return "collection left a file or socket open"
        return None

    def _fork_rounds(self) -> None:
        """Return in the child process of each round, and never in the parent."""
        _adopt_orphans()
        sys.stdout.flush()
        sys.stderr.flush()
        for number in itertools.count(1):
            child = os.fork()
            if child == 0:
                return
            has_passed = _wait_for_child(child) == 0
            is_clean = _wait_for_orphans()
            if not is_clean:
                print("Streamkeeper: the tests left a process running", file=sys.stderr, flush=True)
                has_passed = False
            with suppress(FileNotFoundError):  # The command has ended and removed the directory.
                (self._directory / f"{'passed' if has_passed else 'failed'}-{number}").touch()
            if not (is_clean and self._wait_for_next(number)):
                # Each child has written the reports and run the exit handlers. The parent would overwrite them.
                os._exit(0 if has_passed else 1)

    def _wait_for_next(self, number: int) -> bool:
        while (self._directory / "repeat").exists():
            if (self._directory / f"next-{number}").exists():
                return True
            time.sleep(POLL_SECONDS)
        return False


def _is_harmless(event: str, arguments: tuple[Any, ...]) -> bool:
    target = str(arguments[0]) if arguments else ""
    if event == "open" and (isinstance(arguments[0], int) or not arguments[2] & (os.O_WRONLY | os.O_RDWR)):
        return True
    if (sys.pycache_prefix or "__pycache__") in target or target in (os.devnull, ":memory:"):
        return True
    # Many libraries call these modules at import. They run programs only to inspect the system.
    callers = (frame.f_globals.get("__name__") for frame, _ in traceback.walk_stack(sys._getframe()))
    return any(caller in ("ctypes.util", "platform") for caller in callers)


def _open_files() -> set[tuple[int, int]]:
    """Return the device and inode of each open file, pipe and socket."""
    files = set()
    for descriptor in Path("/dev/fd").glob("*"):
        with suppress(OSError):
            status = os.fstat(int(descriptor.name))
            if not stat.S_ISCHR(status.st_mode):
                files.add((status.st_dev, status.st_ino))
    return files


def _adopt_orphans() -> None:
    """Become the parent of the processes that a round leaves behind. Only Linux supports this."""
    if sys.platform == "linux":
        import ctypes  # Some builds of Python lack it, and must still load the plugin.

        ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1))


def _wait_for_child(child: int) -> int:
    """Return the child's wait status, and reap the orphans that exit before it."""
    while True:
        process, status = os.wait()
        if process == child:
            return status


def _wait_for_orphans() -> bool:
    """Return whether all remaining processes have exited in time."""
    deadline = time.monotonic() + ORPHAN_SECONDS
    try:
        while time.monotonic() < deadline:
            os.waitpid(-1, os.WNOHANG)
            time.sleep(POLL_SECONDS)
    except ChildProcessError:
        return True
    return False

"""An application that `streamkeeper supervise` runs as a process."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Callable, Mapping, Sequence
from os import PathLike
from typing import Any

from streamkeeper._model import StreamkeeperError

__tracebackhide__ = True


class Application:
    """An application that runs as a process. See `Streamkeeper.run`.

    `stop`, `kill` and `start` raise `StreamkeeperError` if it has exited with an error that `wait_for_exit` has not
    returned.
    """

    def __init__(
        self,
        supervise: Sequence[str | PathLike[str]],
        env: Mapping[str, str],
        request: Callable[[str, str], dict[str, Any]],
    ) -> None:
        pipe = subprocess.PIPE
        self._supervisor = subprocess.Popen(supervise, env=env, stdin=pipe, stdout=pipe, stderr=pipe)
        assert self._supervisor.stdout is not None
        line = self._supervisor.stdout.readline()
        if not line:
            raise StreamkeeperError(self._supervisor.communicate()[1].decode(errors="replace").strip())
        self._path = f"/test/v1/applications/{json.loads(line)['id']}"
        self._request = request

    def stop(self) -> int:
        """Send SIGTERM, wait for the exit, and return the exit code."""
        return int(self._request("POST", f"{self._path}/stop")["exit_code"])

    def kill(self) -> None:
        """Send SIGKILL, and wait for the exit."""
        self._request("POST", f"{self._path}/kill")

    def start(self) -> None:
        """Start the application again."""
        self._request("POST", f"{self._path}/start")

    def wait_for_exit(self, timeout: float = 30) -> int:
        """Wait until the application exits by itself, and return the exit code.

        Raises:
            TimeoutError: It is still running after `timeout` seconds.
        """
        return int(self._request("GET", f"{self._path}/wait?timeout_ms={round(timeout * 1000)}")["exit_code"])

    def close(self) -> None:
        """Kill the application for good. The pytest fixture calls this."""
        if self._supervisor.returncode is None:
            self._supervisor.communicate(b"\n")

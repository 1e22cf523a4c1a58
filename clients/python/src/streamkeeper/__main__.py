"""Runs the binary that the fixture uses, as in `python -m streamkeeper chaos -- pytest`."""

import os
import signal
import subprocess
import sys

from streamkeeper import IS_WINDOWS, StreamkeeperError, _find_binary

try:
    command = [_find_binary(None), *sys.argv[1:]]
except StreamkeeperError as error:
    sys.exit(f"error: {error}")
if IS_WINDOWS:  # There, `execv` does not wait for the new program.
    signal.signal(signal.SIGINT, lambda *_: None)  # The binary also gets Ctrl+C, and decides when to exit.
    sys.exit(subprocess.call(command))
os.execv(command[0], command)

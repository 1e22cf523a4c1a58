"""Applications that run as processes."""

import sys
from pathlib import Path

import pytest

from streamkeeper import Streamkeeper, StreamkeeperError

SLEEP = [sys.executable, "-c", "import time; time.sleep(600)"]


def test_an_application_gets_its_options_and_its_own_address(tmp_path: Path) -> None:
    script = "import os; e = os.environ; print(os.listdir(), e['KAFKA'] == e['STREAMKEEPER_BOOTSTRAP']); exit(3)"
    (tmp_path / "marker").touch()
    with Streamkeeper(settings={"http.token": "0123456789abcdef"}) as server:
        env = {"KAFKA": server.bootstrap}
        application = server.run([sys.executable, "-c", script], env=env, cwd=tmp_path, restart_on_failure=True)
        assert application.wait_for_exit(120) == 3
        assert server.explain().count("['marker'] True") == 11


def test_an_application_ends_with_its_test(streamkeeper: Streamkeeper) -> None:
    application = streamkeeper.run(SLEEP)
    application.kill()
    application.start()
    assert application.stop() > 128
    streamkeeper.clean_up()
    with pytest.raises(StreamkeeperError, match="was closed"):
        application.start()


def test_a_wrong_command_is_named(streamkeeper: Streamkeeper) -> None:
    with pytest.raises(StreamkeeperError, match='cannot run "no-such-program"'):
        streamkeeper.run(["no-such-program"])
    with pytest.raises(TypeError, match="list"):
        streamkeeper.run("python app.py")

"""A Kafka broker for tests."""

from __future__ import annotations

import http.client
import json
import os
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import closing
from pathlib import Path
from typing import IO, Any, Literal, NoReturn
from urllib.parse import quote, urlsplit

from streamkeeper._application import Application
from streamkeeper._json import Json, to_json_text
from streamkeeper._model import GroupOffset, Member, Record, StreamkeeperError, record_from_json, record_to_json
from streamkeeper._tests import UNANNOUNCED, TestReporter, Usage, Users

__all__ = ["Application", "GroupOffset", "Json", "Member", "Record", "Streamkeeper", "StreamkeeperError"]

STOP_SECONDS = 10
FREE_PORT = "127.0.0.1:0"
CONTROL = "/test/v1"
BODY_BYTES_MAX = 4 * 1024 * 1024
IS_WINDOWS = os.name == "nt"

__tracebackhide__ = True  # pytest omits the frames of this module from a failure, unless it runs with --full-trace.


class Streamkeeper:
    """A broker that runs as a child process, by default on a free port, or one that is already running.

    Use it as a context manager, or call `start` and `stop`.

    Args:
        topics: Topics to create at startup and after each reset, such as "orders", "orders:6" (six partitions) or
            "orders:6:cleanup.policy=compact".
        settings: Broker settings, by their Kafka names.
        listen: The HOST:PORT to listen on. Port 0 picks a free port.
        binary: Path to the `streamkeeper` binary. Defaults to STREAMKEEPER_BINARY, then the bundled binary, then a
            search of the PATH.
        url: The HTTP address of a running broker to attach to. Defaults to STREAMKEEPER_URL. "" starts a broker.
        chaos: A seed that turns on chaos mode, or a mapping with "seed" and optionally "intensity" and "kinds".
            Defaults to STREAMKEEPER_CHAOS.
        schema_registry: Also serve a schema registry, on a free port. See `schema_registry_url`.
    """

    bootstrap: str
    """The address for clients to use as `bootstrap.servers`."""
    http: str
    """The HOST:PORT of the HTTP listener, which serves metrics and health checks."""
    is_shared: bool
    """Whether other test runs may use the broker, so that it cannot be reset, restarted or given faults."""

    def __init__(
        self,
        topics: str | Iterable[str] = (),
        settings: Mapping[str, object] | None = None,
        *,
        listen: str = FREE_PORT,
        binary: str | os.PathLike[str] | None = None,
        url: str | None = None,
        chaos: int | Mapping[str, object] | None = None,
        schema_registry: bool = False,
    ) -> None:
        self._binary = binary
        self._topics = [topics] if isinstance(topics, str) else list(topics)
        self._url = os.environ.get("STREAMKEEPER_URL", "") if url is None else url
        self.is_shared = bool(self._url) and not _number_variable("STREAMKEEPER_EXCLUSIVE")
        self._token = os.environ.get("STREAMKEEPER_HTTP_TOKEN") if self._url else (settings or {}).get("http.token")
        options = {"settings": settings, "listen": listen != FREE_PORT, "binary": binary}
        options["schema_registry"] = schema_registry
        self._own_broker_options = [name for name, is_set in options.items() if is_set]
        chaos = _number_variable("STREAMKEEPER_CHAOS") if chaos is None else chaos
        self._chaos: Mapping[str, object] | None = {"seed": chaos} if isinstance(chaos, int) else chaos
        self._keep_seconds = _number_variable("STREAMKEEPER_KEEP")
        self._scheme, self._is_started = "http", False
        self._used_groups: set[str] = set()
        self._used_topics: set[str] = set()
        self._unique_topics: list[str] = []
        self._applications: list[Application] = []
        self._arguments = ["--ephemeral", "--dev", "--test-control", "--until-stdin-ends", "--http=127.0.0.1:0"]
        self._arguments += [f"--listen={listen}", *(f"--topic={topic}" for topic in self._topics)]
        self._arguments += [f"--override={key}={value}" for key, value in (settings or {}).items()]
        self._arguments += [f"--schema-registry={FREE_PORT}"] if schema_registry else []
        self._external_kafka = os.environ.get("STREAMKEEPER_KAFKA")
        self._arguments += [f"--external-kafka={self._external_kafka}"] if self._external_kafka else []
        self._schema_registry: str | None = None
        self._has_registry = schema_registry
        self._has_faults = False
        self._users = Users()
        self._reporter = TestReporter(self._report_test)
        self._process: subprocess.Popen[str] | None = None
        self._log_thread = threading.Thread()

    def __enter__(self) -> Streamkeeper:
        return self.start()

    def __exit__(self, error_type: object = None, *_: object) -> None:
        self._has_faults &= error_type is None  # The block has failed already, or skips its test.
        self.stop()

    @property
    def schema_registry_url(self) -> str:
        """The URL for clients to use as `schema.registry.url`."""
        if not self._is_started:
            raise StreamkeeperError("the server has not been started")
        if self._schema_registry is None:
            raise StreamkeeperError("this fixture has no schema registry; pass schema_registry=True to Streamkeeper")
        return f"http://{self._schema_registry}"

    def start(self) -> Streamkeeper:
        """Start the server and wait until it is ready, or attach to the running one."""
        if self._url:
            self._attach()
        else:
            self._launch()
        try:
            if self._external_kafka:
                self._request("GET", CONTROL)  # Skips the test if that Kafka cannot follow an option.
            self._prepare()
        except BaseException:
            self.stop()
            raise
        return self

    def _launch(self) -> None:
        binary = _find_binary(self._binary)
        self._binary_path = str(Path(binary).absolute())  # A test may change the working directory.
        process = subprocess.Popen(
            [binary, "serve", *self._arguments],
            stdin=subprocess.PIPE,  # The server exits when this pipe closes, even if `stop` is never called.
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            encoding="utf-8",
            env={"STREAMKEEPER_LOG": "warn", **os.environ},
        )
        assert process.stdout is not None
        startup_log = ""
        for line in process.stdout:
            if line.startswith('{"ready":true'):
                break
            startup_log += line
        else:
            with process:
                code = process.wait()
            raise StreamkeeperError(f"{binary} exited with code {code} before it was ready: {startup_log.strip()}")
        ready = json.loads(line)
        self._process, self.bootstrap, self.http = process, ready["bootstrap"], ready["http"]
        self._schema_registry = ready.get("schema_registry")
        self._log_thread = threading.Thread(target=_forward_log, args=(startup_log, process.stdout), daemon=True)
        self._log_thread.start()
        self._is_started = True

    def stop(self) -> None:
        """Stop the server and delete its data. An attached broker keeps running, without this test's unique topics.

        Raises:
            StreamkeeperError: A fault has never hit, and has not yet failed a test.
        """
        self._reporter.stop()
        objection = self._reporter.send_end(UNANNOUNCED, {"outcome": "passed"}) if self._has_faults else None
        self._shut_down()
        if objection:
            raise StreamkeeperError(objection)

    def _shut_down(self) -> None:
        self._close_applications()
        if self._url and self._is_started:
            if self._chaos is not None and not self.is_shared:
                self.pause_chaos()
            self.clean_up()
        self._is_started = False
        self._unique_topics.clear()
        process, self._process = self._process, None
        if process is None:
            return
        with process:
            assert process.stdin is not None
            process.stdin.close()
            if not IS_WINDOWS:  # There, `terminate` would kill the server before it deletes its data.
                process.terminate()  # A forked process may hold the pipe open.
            self._log_thread.join(STOP_SECONDS)  # The log thread ends when the server exits.
            process.kill()

    def reset(self) -> None:
        """Delete all topics, groups and offsets, reset the clock, and re-create the initial topics."""
        self._reject_if_concurrent("reset")
        self._request("POST", "/test/v1/reset")
        self._prepare()

    def run(
        self,
        command: Sequence[str | os.PathLike[str]],
        *,
        env: Mapping[str, str] | None = None,
        cwd: str | os.PathLike[str] | None = None,
        restart_on_failure: bool = False,
    ) -> Application:
        """Run an application as a process, which `streamkeeper chaos` can stop, kill and restart.

        In its arguments and its environment, `bootstrap` is replaced with an address of its own.

        Args:
            command: The program and its arguments.
            env: Variables to add to the inherited ones.
            cwd: The working directory.
            restart_on_failure: Start the application again if it exits with an error.
        """
        if isinstance(command, str):
            raise TypeError('pass the command as a list, such as ["python", "app.py"]')
        if self._process is None:
            raise StreamkeeperError('run needs a broker that the fixture has started; pass url="" to Streamkeeper')
        supervise = [self._binary_path, "supervise", f"--http={self.http}"]
        supervise += [f"--dir={os.fspath(cwd)}"] if cwd else []
        supervise += ["--restart-on-failure"] if restart_on_failure else []
        variables = {**os.environ, **(env or {}), "STREAMKEEPER_HTTP_TOKEN": str(self._token or "")}
        application = Application([*supervise, "--", *command], variables, self._request)
        self._applications.append(application)
        return application

    def create_topic(self, topic: str) -> str:
        """Create a topic, such as "orders", "orders:6" or "orders:6:cleanup.policy=compact", and return its name."""
        return self._create({"topic": topic})

    def unique_topic(self, topic: str = "test") -> str:
        """Like `create_topic`, but add a random suffix to the name. The topic is deleted after the test."""
        name = self._create({"topic": topic, "unique": True})
        self._unique_topics.append(name)
        return name

    def register_schema(
        self,
        subject: str,
        schema: str | Mapping[str, object],
        schema_type: Literal["AVRO", "PROTOBUF", "JSON"] = "AVRO",
        references: Iterable[Mapping[str, object]] = (),
    ) -> int:
        """Register a schema under a subject, such as "orders-value", and return its id.

        Each reference has the keys "name", "subject" and "version".
        """
        text = schema if isinstance(schema, str) else to_json_text(schema)
        body = {"schema": text, "type": schema_type, "references": [dict(reference) for reference in references]}
        return int(self._request("POST", f"/test/v1/subjects/{quote(subject, '')}/versions", body)["id"])

    def produce(self, topic: str, *records: Record | str | bytes | Mapping[str, object]) -> None:
        """Append records to a topic. A string, bytes object or mapping is a record with only a value.

        A mapping is encoded with the schema of the topic's subject. String and bytes values are written unchanged.
        One call takes up to 10,000 records and about 3 MB of keys, values and headers.
        """
        if any(isinstance(record, (list, tuple)) for record in records):
            raise TypeError(
                "pass each record as its own argument, as in produce(topic, *records), or use Record([...])"
            )
        body = [record_to_json(record if isinstance(record, Record) else Record(record)) for record in records]
        path = f"/test/v1{self._topic_path(topic)}/records?encoding=base64"
        if warning := self._request("POST", path, {"records": body}).get("warning"):
            print(f"Streamkeeper: {warning}", file=sys.stderr)

    def records(self, topic: str) -> list[Record]:
        """Return the records that a `read_committed` consumer would receive, ordered by partition and offset."""
        query = "encoding=base64&decode=true" if self._has_registry else "encoding=base64"
        response = self._request("GET", f"/test/v1{self._topic_path(topic)}/records?{query}")
        return [record_from_json(record) for record in response["records"]]

    def compact(self, topic: str) -> None:
        """Compact a topic now, so that only the latest record of each key remains."""
        self._request("POST", f"/test/v1{self._topic_path(topic)}/compact")

    def members(self, group: str) -> list[Member]:
        """Return a group's members with their partitions."""
        members = self._request("GET", f"/test/v1{self._group_path(group)}/members")["members"]
        return [Member(m["id"], m["client_id"], m["host"], [(t, p) for t, p in m["partitions"]]) for m in members]

    def offsets(self, group: str) -> list[GroupOffset]:
        """Return a group's committed offset and lag in each partition."""
        offsets = self._request("GET", f"/test/v1{self._group_path(group)}/offsets")["offsets"]
        return [GroupOffset(o["topic"], o["partition"], o["committed"], o["end"], o["lag"]) for o in offsets]

    def lag(self, group: str) -> int:
        """Return a group's total lag."""
        return int(self._request("GET", f"/test/v1{self._group_path(group)}/offsets")["lag"])

    def commit(self, group: str, topic: str, partition: int, offset: int) -> None:
        """Commit an offset for a group that has no members, so that its consumers start there."""
        body = {"topic": topic, "partition": partition, "offset": offset}
        self._request("POST", f"/test/v1{self._group_path(group)}/offsets", body)

    def explain(self) -> str:
        """Explain up to 20 groups, and list pending and chaos faults. On a shared broker, only this test's."""
        body = {"groups": list(self._used_groups), "topics": list(self._used_topics)} if self.is_shared else {}
        return str(self._request("POST", "/test/v1/report", body)["text"])

    def keep_up(self, test: str) -> None:
        """Block for STREAMKEEPER_KEEP seconds, if that is set, so that you can inspect the broker after a failure."""
        if self._keep_seconds:
            notice = f"Keeping the broker at {self.bootstrap} for {self._keep_seconds} s"
            print(f"\n{test} failed. {notice}. Web UI: {self._scheme}://{self.http}/", file=sys.stderr, flush=True)
            time.sleep(self._keep_seconds)

    def clean_up(self) -> None:
        """End a test: kill its applications and delete its unique topics. The pytest fixture calls this."""
        self._close_applications()
        while self._unique_topics:
            self._request("DELETE", f"/test/v1/topics/{self._unique_topics.pop()}")
        self._used_groups.clear()
        self._used_topics.clear()

    def advance(self, seconds: float) -> None:
        """Advance the server's clock and wait for everything that becomes due, such as session timeouts."""
        self._request("POST", "/test/v1/clock", {"advance_ms": round(seconds * 1000)})

    def wait_for_records(self, topic: str, count: int, timeout: float = 30) -> None:
        """Wait until a topic has at least `count` records, not counting those of open or aborted transactions.

        Raises:
            TimeoutError: The topic has too few records after `timeout` seconds.
        """
        self._request("GET", f"{self._topic_path(topic)}/wait?records={count}&timeout_ms={round(timeout * 1000)}")

    def wait_for_group(
        self,
        group: str,
        state: Literal["stable", "consuming", "empty", "caught-up"] = "stable",
        timeout: float = 30,
        *,
        members: int | None = None,
        topic: str | None = None,
    ) -> None:
        """Wait until a group reaches a state.

        Args:
            group: The group id.
            state: "stable" (all members have their assignment), "consuming" (all assigned partitions have been
                fetched), "empty" (the group has no members) or "caught-up" (the group has consumed and committed all
                records).
            timeout: How long to wait, in seconds.
            members: Also wait until the group has exactly this many members and has finished rebalancing.
            topic: With "caught-up", wait only for the records of this topic.

        Raises:
            TimeoutError: The group did not reach the state in time.
        """
        query = f"for={quote(state)}&timeout_ms={round(timeout * 1000)}"
        query += "" if members is None else f"&members={members}"
        query += "" if topic is None else f"&topic={quote(topic, '')}"
        self._request("GET", f"{self._group_path(group)}/wait?{query}")

    def restart(self, down: float = 0) -> None:
        """Restart the server gracefully, keeping its data. Clients are rejected for `down` seconds."""
        self._request("POST", "/test/v1/restart", {"down_ms": round(down * 1000)})

    def crash(self, down: float = 0) -> None:
        """Like `restart`, but simulate `kill -9`. Unacknowledged writes may be lost."""
        self._request("POST", "/test/v1/restart", {"crash": True, "down_ms": round(down * 1000)})

    def snapshot(self, name: str) -> None:
        """Save the server's current state as a named snapshot."""
        self._request("POST", f"/test/v1/snapshots/{quote(name, '')}")

    def restore(self, name: str) -> None:
        """Restore a named snapshot. To clients, this looks like a restart."""
        self._reject_if_concurrent("restore")
        self._request("POST", f"/test/v1/snapshots/{quote(name, '')}/restore")

    def fence(self, group: str, member: str) -> None:
        """Fence a group member, as if its session had timed out."""
        self._request("POST", f"/test/v1/groups/{quote(group, '')}/members/{quote(member, '')}/fence")

    def end_transaction(self, transactional_id: str, *, commit: bool = False) -> None:
        """Abort a producer's open transaction, or commit it if `commit` is true."""
        self._request("POST", f"/test/v1/transactions/{quote(transactional_id, '')}/end", {"commit": commit})

    def fault(
        self,
        api: str | None = None,
        *,
        times: int = 1,
        error: str | None = None,
        delay: float = 0,
        disconnect: bool = False,
        lost_response: bool = False,
        client_id: str | None = None,
        processed: bool = False,
        coordinator: Literal["moved", "loading"] | None = None,
        topic: str | None = None,
        partition: int | None = None,
        group: str | None = None,
        transactional_id: str | None = None,
        lost_answer: bool = False,
    ) -> int:
        """Inject a fault into the next requests to an API, and return its id.

        `error`, `disconnect` and `lost_response` are mutually exclusive. `delay` works alone or with any of them.

        Args:
            api: The Kafka API name, such as "Produce".
            times: The number of requests to affect.
            error: Return this Kafka error, such as "NOT_LEADER_OR_FOLLOWER", without processing the request.
            delay: Delay the response by this many seconds.
            disconnect: Close the connection without processing the request.
            lost_response: Process the request, then close the connection without responding.
            client_id: Affect only requests with this `client.id`.
            processed: Process the request, but return `error` nevertheless.
            coordinator: Instead of `api` and `error`, report the coordinator of `group` or `transactional_id` as moved
                or loading.
            topic: Affect only this topic.
            partition: Affect only this partition of `topic`.
            group: Affect only this group.
            transactional_id: Affect only this transactional id.
            lost_answer: The deprecated name of `lost_response`.
        """
        options: dict[str, object] = {"error": error, "disconnect": disconnect}
        options |= {"lost_response": lost_response or lost_answer}
        options |= {"delay_ms": round(delay * 1000), "client_id": client_id, "processed": processed}
        fields = {field: value for field, value in options.items() if value}
        fields |= {"api": api, "times": times, "coordinator": coordinator, "topic": topic, "partition": partition}
        fields |= {"group": group, "transactional_id": transactional_id}
        body = {field: value for field, value in fields.items() if value is not None}
        self._has_faults = True
        return int(self._request("POST", "/test/v1/faults", body)["id"])

    def wait_for_fault(self, fault: int, hits: int = 1, timeout: float = 30) -> None:
        """Wait until the fault with this id has affected `hits` requests.

        Raises:
            TimeoutError: The fault has affected too few requests after `timeout` seconds.
        """
        self._request("GET", f"/test/v1/faults/{fault}/wait?hits={hits}&timeout_ms={round(timeout * 1000)}")

    def faults_left(self) -> int:
        """Return the number of requests that the pending faults will still affect."""
        return sum(fault["left"] for fault in self._request("GET", "/test/v1/faults")["faults"])

    def clear_faults(self) -> None:
        """Remove all pending faults. Without this call, a test fails if an injected or replayed fault never hits."""
        self._request("DELETE", "/test/v1/faults")

    def disconnect(self, client_id: str | None = None) -> None:
        """Close the connections of one client, or of all clients if `client_id` is omitted."""
        self._request("POST", "/test/v1/disconnect", {"client_id": client_id} if client_id else {})

    def pause_chaos(self) -> None:
        """Stop injecting chaos faults, so that the test can set up or verify."""
        self._request("POST", "/test/v1/chaos/pause")

    def resume_chaos(self) -> None:
        """Continue the chaos schedule."""
        self._request("POST", "/test/v1/chaos/resume")

    def replay_chaos(self, faults: str) -> None:
        """Inject exactly the faults that `streamkeeper chaos` has printed, such as "Produce#2:lost_response"."""
        self._has_faults = True
        self._request("POST", "/test/v1/chaos/replay", {"faults": faults})

    def chaos_report(self) -> dict[str, Any]:
        """Return the chaos seed and the faults that were injected, as described in docs/test-control.md."""
        return self._request("GET", "/test/v1/chaos")

    def _close_applications(self) -> None:
        while self._applications:
            self._applications.pop().close()

    def _attach(self) -> None:
        if self._external_kafka:
            raise StreamkeeperError(f"cannot attach to {self._url} while STREAMKEEPER_KAFKA is set")
        if self._own_broker_options:
            raise StreamkeeperError(
                f"{' and '.join(self._own_broker_options)} cannot be applied to the running broker at {self._url}; "
                'pass url="" to start a broker for these tests'
            )
        url = urlsplit(self._url if "://" in self._url else f"http://{self._url}")
        if url.scheme not in ("http", "https") or url.path.strip("/") or not url.hostname or url.username:
            raise StreamkeeperError(f"cannot attach to {self._url}: expected http://HOST:PORT")
        self.http, self._scheme, self._is_started = url.netloc, url.scheme, True
        try:
            broker = self._request("GET", CONTROL if self.is_shared else f"{CONTROL}/shared")
        except StreamkeeperError as error:
            self._is_started = False
            raise StreamkeeperError(
                f"cannot attach to {self._url}: {error}. "
                "The URL must be the broker's HTTP address, not its Kafka port. "
                "The broker needs test control enabled. "
                "If it has an http.token, set STREAMKEEPER_HTTP_TOKEN"
            ) from error
        self.bootstrap = os.environ.get("STREAMKEEPER_BOOTSTRAP") or broker["bootstrap"]
        self._has_registry = bool(broker.get("has_registry"))

    def _prepare(self) -> None:
        """Apply the options that the broker forgets in a reset."""
        for topic in self._topics if self._url else ():
            self._create({"topic": topic, "if_missing": True})
        if self._chaos is not None:
            self._request("POST", "/test/v1/chaos", self._chaos)

    def _reject_if_concurrent(self, operation: str) -> None:
        if self._users.count > 1:
            raise StreamkeeperError(
                f"{operation} would delete the data of concurrent tests; use unique_topic, or give this test its own "
                "Streamkeeper"
            )

    def _report_test(self, path: str, body: Mapping[str, object]) -> Mapping[str, Any]:
        """Send a request about the current test. An attached broker would keep the test of a killed process forever."""
        if self._url and (self.is_shared or path == f"{CONTROL}/tests"):
            return {} if self.is_shared else {"id": UNANNOUNCED}
        return self._request("POST", path, body)

    def _create(self, body: Mapping[str, object]) -> str:
        name: str = self._request("POST", "/test/v1/topics", body)["name"]
        self._used_topics.add(name)
        return name

    def _topic_path(self, topic: str) -> str:
        self._used_topics.add(topic)
        return f"/topics/{quote(topic, '')}"

    def _group_path(self, group: str) -> str:
        self._used_groups.add(group)
        return f"/groups/{quote(group, '')}"

    def _request(self, method: str, path: str, body: Mapping[str, object] | None = None) -> dict[str, Any]:
        if not self._is_started:
            raise StreamkeeperError("the server has not been started")
        if self.is_shared and path.startswith(CONTROL):
            # Under this prefix, the broker rejects whatever could disturb other tests.
            path = path.replace(CONTROL, f"{CONTROL}/shared", 1)
        content = json.dumps(body or {}, separators=(",", ":")) if method == "POST" else None
        if content and len(content) > BODY_BYTES_MAX:
            raise StreamkeeperError(
                "one call can send at most 4 MiB, which is about 3 MB of keys, values and headers; "
                "split the records over several calls, or use a Kafka client"
            )
        connection_type = http.client.HTTPSConnection if self._scheme == "https" else http.client.HTTPConnection
        headers = {"Authorization": f"Bearer {self._token}"} if self._token else {}
        try:
            # Ignore `socket.setdefaulttimeout`, because the broker decides how long a wait takes.
            with closing(connection_type(self.http, timeout=None)) as connection:
                connection.request(method, path, content, headers)
                response = connection.getresponse()
                text = response.read().decode(errors="replace")
        except (OSError, http.client.HTTPException) as error:
            raise StreamkeeperError(f"the server at {self.http} did not respond: {error!r}") from error
        if response.getheader("Content-Type") != "application/json":
            raise StreamkeeperError(f"status {response.status}: {text.strip()[:200]}")
        result: dict[str, Any] = json.loads(text)
        Usage.requests += 1
        if response.status == http.client.REQUEST_TIMEOUT:
            raise TimeoutError(result["reason"])
        if response.status == http.client.NOT_IMPLEMENTED:
            _skip(result["error"])
        if response.status != http.client.OK:
            rejection = StreamkeeperError(result.get("error") or result.get("reason"))
            rejection._status = response.status
            raise rejection
        return result


def _skip(reason: str) -> NoReturn:
    """Skip a test of pytest, and fail any other. Only the plugin can fail a run in which all tests were skipped."""
    Usage.has_skipped = True
    if "PYTEST_CURRENT_TEST" in os.environ and "pytest" in sys.modules:
        sys.modules["pytest"].skip(reason)
    raise StreamkeeperError(reason)


def _number_variable(name: str) -> int | None:
    text = os.environ.get(name)
    if text and not text.isdecimal():
        expected = "1 or 0" if name == "STREAMKEEPER_EXCLUSIVE" else "a non-negative integer"
        raise StreamkeeperError(f"invalid {name} {text!r}: expected {expected}")
    return int(text) if text else None


def _find_binary(binary: str | os.PathLike[str] | None) -> str:
    bundled = Path(__file__).with_name("bin") / ("streamkeeper.exe" if IS_WINDOWS else "streamkeeper")
    candidate = binary or os.environ.get("STREAMKEEPER_BINARY") or (bundled if bundled.exists() else "streamkeeper")
    # Before Python 3.12, `which` adds no extension to a path with a directory, and accepts only strings on Windows.
    path = os.fspath(candidate)
    found = shutil.which(path) or (shutil.which(f"{path}.exe") if IS_WINDOWS else None)
    if found is None:
        raise StreamkeeperError(
            f"found no program {path!r}: `cargo install --locked --path .` in a Streamkeeper checkout "
            "installs it; to use a binary that is not on the PATH, set STREAMKEEPER_BINARY"
        )
    return found


def _forward_log(startup_log: str, log: IO[str]) -> None:
    """Copy the server's log to stderr, which pytest captures and shows for failed tests."""
    sys.stderr.write(startup_log)
    for line in log:
        sys.stderr.write(line)

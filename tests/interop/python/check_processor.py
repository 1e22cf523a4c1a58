"""Tests an at-least-once application: `check_processor.py STREAMKEEPER RECORDS COMMAND...`.

Starts a broker, and COMMAND with the broker's address as its last argument. The application must write each record of
`input` to `output` in upper case, commit it in the group `processor`, and keep running. The faults come from
`streamkeeper chaos`, or from the seed in `STREAMKEEPER_CHAOS`.
"""

import json
import os
import subprocess
import sys
import time
from http.client import HTTPConnection

# How long the recovery from one fault may take. This is below the default session timeout of most clients, so a group
# that waits for a lost member fails the test.
RECOVERY_TIMEOUT_S = 25
TIMEOUT_S = 120
SERVE = "serve --ephemeral --dev --test-control --until-stdin-ends --listen 127.0.0.1:0 --topic input --topic output"


class CheckError(Exception):
    pass


class Test:
    def __init__(self, http_address: str, application_id: int) -> None:
        self.http_address = http_address
        self.application_id = application_id

    def call(self, path: str, body: object = None) -> tuple[int, bytes]:
        connection = HTTPConnection(self.http_address)
        if body is None:
            connection.request("GET", path)
        else:
            connection.request("POST", path, json.dumps(body))
        response = connection.getresponse()
        return response.status, response.read()

    def wait(self, path: str) -> None:
        started = last_fault = time.monotonic()
        fault_count = 0
        while True:
            status, body = self.call(f"{path}&timeout_ms=1000")
            self.check_application()
            if status == 200:
                return
            now = time.monotonic()
            if (count := len(self.faults())) > fault_count:
                fault_count = count
                last_fault = now
            if now - last_fault > RECOVERY_TIMEOUT_S or now - started > TIMEOUT_S:
                raise CheckError(f"the application stalled: {body.decode()}")

    def wait_for_first_join(self) -> None:
        """Waits until the group exists, so that a slow start on a busy machine does not count as a stall."""
        deadline = time.monotonic() + TIMEOUT_S
        while self.call("/groups/processor/explain")[0] == 404:
            self.check_application()
            if time.monotonic() > deadline:
                raise CheckError("the application did not join its group")
            time.sleep(0.2)

    def check_application(self) -> None:
        status, body = self.call(f"/test/v1/applications/{self.application_id}/wait?timeout_ms=0")
        if status != 408:
            raise CheckError(f"the application has ended: {body.decode()}")

    def output(self) -> list[str]:
        _, body = self.call("/test/v1/topics/output/records")
        return [record["value"] for record in json.loads(body)["records"]]

    def faults(self) -> list[str]:
        _, report = self.call("/test/v1/chaos")
        return [event["fault"] for event in json.loads(report)["events"]]

    def process(self, value: str) -> None:
        self.call("/test/v1/topics/input/records", {"records": [{"value": value}]})
        while value.upper() not in (output := self.output()):
            self.wait(f"/topics/output/wait?records={len(output) + 1}")

    def run(self, record_count: int) -> None:
        self.wait_for_first_join()
        # One record at a time, so that each has its own requests.
        for number in range(record_count):
            self.process(f"record {number}")
        self.wait("/groups/processor/wait?for=caught-up")


def main(streamkeeper: str, record_count: str, *command: str) -> None:
    serve = [streamkeeper, *SERVE.split()]
    if seed := os.environ.get("STREAMKEEPER_CHAOS"):
        serve += ["--chaos", seed]
    with subprocess.Popen(serve, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as broker:
        ready = json.loads(broker.stdout.readline())
        supervise = [streamkeeper, "supervise", "--http", ready["http"], "--", *command, ready["bootstrap"]]
        supervisor = subprocess.Popen(supervise, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        test = Test(ready["http"], json.loads(supervisor.stdout.readline())["id"])
        try:
            test.run(int(record_count))
        except CheckError as error:
            sys.exit(json.loads(test.call("/test/v1/report", {})[1])["text"] + str(error))
        finally:
            supervisor.communicate()
            faults = test.faults()
            print(len(faults), "faults:", *faults)


if __name__ == "__main__":
    main(*sys.argv[1:])

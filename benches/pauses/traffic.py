"""Produces the input of all groups, and reads the output of the exactly-once groups."""

import threading
import time
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from workers import PARTITIONS, Progress

INPUT_INTERVAL_S = 0.05


class Traffic:
    """Each input record has its partition as the key, and its number within the partition as the value."""

    def __init__(
        self,
        stack: ExitStack,
        bootstrap: str,
        exactly_once_groups: list[str],
        progress: Progress,
        first_number: int = 0,
    ) -> None:
        self.inputs_per_partition = first_number
        # How often each group has committed the output for a partition and number.
        self.outputs: dict[str, Counter[tuple[int, int]]] = {group: Counter() for group in exactly_once_groups}
        self._progress = progress

        topics = [f"{group}-output" for group in exactly_once_groups]
        admin = AdminClient({"bootstrap.servers": bootstrap})
        missing = {"input", *topics} - admin.list_topics().topics.keys()
        new_topics = [NewTopic(topic, PARTITIONS, -1) for topic in missing]
        for created in admin.create_topics(new_topics).values() if missing else ():
            created.result()

        settings = {"bootstrap.servers": bootstrap, "log_level": "0"}
        self._producer = Producer({**settings, "enable.idempotence": True})
        reading = {"group.id": "output-reader", "isolation.level": "read_committed", "enable.auto.commit": False}
        self._consumer = Consumer({**settings, **reading})
        stack.callback(self._consumer.close)
        self._consumer.assign([TopicPartition(t, p, OFFSET_BEGINNING) for t in topics for p in range(PARTITIONS)])
        _repeat(stack, self._read_output)
        self.stop_input = _repeat(stack, self._produce_input)

    def _produce_input(self) -> None:
        for partition in range(PARTITIONS):
            self._producer.produce("input", str(self.inputs_per_partition), str(partition), partition)
        self._producer.flush()
        self.inputs_per_partition += 1
        time.sleep(INPUT_INTERVAL_S)

    def _read_output(self) -> None:
        """With exactly-once, a record counts as processed when a `read_committed` consumer receives its output."""
        record = self._consumer.poll(0.2)
        if record is None or record.error():
            return
        topic, key, value = record.topic(), record.key(), record.value()
        assert topic
        assert key
        assert value
        member, number = value.decode().split()
        self._progress.times[member][int(key)].append(time.time())
        self.outputs[topic.removesuffix("-output")][int(key), int(number)] += 1


def _repeat(stack: ExitStack, step: Callable[[], None]) -> Callable[[], None]:
    """Repeats `step` on a thread, until the returned function is called or the stack closes."""
    is_stopped = threading.Event()

    def run() -> None:
        while not is_stopped.is_set():
            step()

    def stop() -> None:
        is_stopped.set()
        thread.join()

    thread = threading.Thread(target=run)
    thread.start()
    stack.callback(stop)
    return stop

"""A kafka-python consumer group member."""

from typing import Any

from kafka import KafkaConsumer
from kafka.coordinator.assignors.range import RangePartitionAssignor
from kafka.errors import CommitFailedError, KafkaConnectionError

import member


class StaticMembersFirst(RangePartitionAssignor):
    """kafka-python's range assignor skips a member if a static one is listed between two others, so sort them."""

    @classmethod
    def assign(cls, cluster: Any, members: list[Any]) -> Any:
        return super().assign(cluster, sorted(members, key=lambda entry: entry.group_instance_id is None))


member.wait_for_start()
consumer = KafkaConsumer(
    bootstrap_servers=member.BOOTSTRAP,
    group_id=member.GROUP,
    group_instance_id=member.INSTANCE[0] if member.INSTANCE else None,
    partition_assignment_strategy=[StaticMembersFirst],
    auto_offset_reset="earliest",
    enable_auto_commit=member.AUTO_COMMIT,
    **member.TIMEOUTS,
)
consumer.subscribe(**({"pattern": member.TOPICS} if member.TOPICS.startswith("^") else {"topics": [member.TOPICS]}))
# Fetch metadata first. A leader that discovers its topics late rejoins, and loses that join if it outlasts a poll.
consumer.topics()
while not member.should_leave.is_set():
    try:
        records = consumer.poll(member.POLL_MS)
    except KafkaConnectionError:
        continue  # The broker is restarting.
    member.report_assigned(consumer.assignment())
    member.report_read({partition: [record.offset for record in batch] for partition, batch in records.items()})
    if records and not member.AUTO_COMMIT:
        try:
            consumer.commit()
            member.report("committed")
        except CommitFailedError:
            pass  # The partitions are being reassigned. Their next owner resumes from the last commit.
consumer.close()

"""A member of a consumer group with kafka-python."""

from typing import Any

from kafka import KafkaConsumer
from kafka.coordinator.assignors.range import RangePartitionAssignor
from kafka.errors import CommitFailedError

import member


class StaticMembersFirst(RangePartitionAssignor):
    """The client's own assignor leaves a member out if the broker lists a static one between two others."""

    @classmethod
    def assign(cls, cluster: Any, members: list[Any]) -> Any:
        return super().assign(cluster, sorted(members, key=lambda one: one.group_instance_id is None))


member.wait_for_start()
consumer = KafkaConsumer(
    bootstrap_servers=member.BOOTSTRAP,
    group_id=member.GROUP,
    group_instance_id=member.INSTANCE[0] if member.INSTANCE else None,
    partition_assignment_strategy=[StaticMembersFirst],
    auto_offset_reset="earliest",
    enable_auto_commit=False,
    metadata_max_age_ms=member.METADATA_MAX_AGE_MS,
    session_timeout_ms=member.SESSION_TIMEOUT_MS,
    heartbeat_interval_ms=member.HEARTBEAT_INTERVAL_MS,
)
consumer.subscribe(**({"pattern": member.TOPICS} if member.TOPICS.startswith("^") else {"topics": [member.TOPICS]}))
# A leader that learns of its topics late joins again, and loses that join if it outlasts a poll.
consumer.topics()
while not member.is_asked_to_leave.is_set():
    records = consumer.poll(member.POLL_MS)
    member.tell_assigned(consumer.assignment())
    member.tell_read({partition: [one.offset for one in some] for partition, some in records.items()})
    if records:
        try:
            consumer.commit()
            member.tell("committed")
        except CommitFailedError:
            pass  # The partitions go to somebody else, who reads on where the last commit was.
consumer.close()

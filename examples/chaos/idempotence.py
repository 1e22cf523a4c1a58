"""Writes the numbers from 1 to `--records` to `output`, once each. After a restart, it continues where the topic ends.

The bug leaves idempotence off, which is librdkafka's default. A retry then duplicates a write that was applied.
"""

from contextlib import closing, suppress

from confluent_kafka import Consumer, KafkaException, TopicPartition

from common import CONNECTION, new_producer, options, send


def written_count() -> int:
    with closing(Consumer({**CONNECTION, "group.id": "example"})) as consumer:
        while True:
            with suppress(KafkaException):
                return int(consumer.get_watermark_offsets(TopicPartition("output", 0), timeout=5)[1])


first = written_count() + 1
producer = new_producer({} if options.bug else {"enable.idempotence": True})
for number in range(first, options.records + 1):
    send(producer, str(number))

"""Runs a scenario of the client matrix with librdkafka: `with_librdkafka.py records|transactions BOOTSTRAP NAME`."""

import time

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

import story
from story import TIMEOUT_S, check, equal

SCENARIO, BOOTSTRAP, TOPIC = story.arguments()
GROUP = f"{TOPIC}-group"


def create_topic(partitions):
    admin = AdminClient({"bootstrap.servers": BOOTSTRAP})
    admin.create_topics([NewTopic(TOPIC, partitions, 1)])[TOPIC].result(TIMEOUT_S)
    # Kafka's broker learns of a new topic some time after the controller creates it.
    deadline = time.monotonic() + TIMEOUT_S
    while TOPIC not in (topics := admin.list_topics(timeout=TIMEOUT_S).topics) and time.monotonic() < deadline:
        time.sleep(0.05)
    equal(partitions, len(topics[TOPIC].partitions))


def producer(**settings):
    return Producer({"bootstrap.servers": BOOTSTRAP, "enable.idempotence": True, "linger.ms": 1000} | settings)


def consumer(**settings):
    return Consumer({"bootstrap.servers": BOOTSTRAP, "group.id": GROUP, "enable.auto.commit": False} | settings)


def flush(sender):
    """Waits until every produced record is acknowledged."""
    equal(0, sender.flush(TIMEOUT_S))


def offset_of(error, message):
    assert error is None, error
    return message.offset()


def produce(codec, partition):
    sender = producer(**{"compression.type": codec})
    offsets = []
    for record in story.records(codec):
        sender.produce(
            TOPIC,
            partition=partition,
            key=record.key,
            value=record.value,
            headers=record.headers,
            timestamp=record.timestamp_ms,
            on_delivery=lambda error, message: offsets.append(offset_of(error, message)),
        )
    flush(sender)
    equal(list(range(story.COUNT)), offsets)


def read(partitions, is_done, **settings):
    """Consumes the partitions from the beginning until `is_done` accepts the messages of each, or until the timeout."""
    reader = consumer(**settings)
    reader.assign([TopicPartition(TOPIC, partition, 0) for partition in partitions])
    found = {partition: [] for partition in partitions}
    deadline = time.monotonic() + TIMEOUT_S
    while not all(map(is_done, found.values())) and time.monotonic() < deadline:
        for message in reader.consume(1000, 0.1):
            if message.error():
                raise KafkaException(message.error())
            found[message.partition()].append(message)
    reader.close()
    return found


def read_records(partition):
    messages = read([partition], lambda read: len(read) >= story.COUNT)[partition]
    return [story.Record(m.offset(), m.timestamp()[1], m.key(), m.value(), m.headers()) for m in messages]


def look_up():
    reader = consumer()
    equal((0, story.COUNT), reader.get_watermark_offsets(TopicPartition(TOPIC, 0), TIMEOUT_S))
    [middle] = reader.offsets_for_times([TopicPartition(TOPIC, 0, story.START_MS + 50)], TIMEOUT_S)
    equal(50, middle.offset)
    reader.close()


def commit_and_read_back():
    reader = consumer()
    reader.assign([TopicPartition(TOPIC, 0)])
    reader.commit(offsets=[TopicPartition(TOPIC, 0, 42, "half way")], asynchronous=False)
    reader.close()
    reader = consumer()
    [committed, none] = reader.committed([TopicPartition(TOPIC, 0), TopicPartition(TOPIC, 1)], TIMEOUT_S)
    equal((42, "half way"), (committed.offset, committed.metadata))
    equal(-1001, none.offset)
    reader.close()


def alter_offsets():
    admin = AdminClient({"bootstrap.servers": BOOTSTRAP})
    group = f"{TOPIC}-admin"
    offsets = ConsumerGroupTopicPartitions(group, [TopicPartition(TOPIC, 1, 7)])
    admin.alter_consumer_group_offsets([offsets])[group].result(TIMEOUT_S)
    found = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group].result(TIMEOUT_S)
    equal([(1, 7)], [(tp.partition, tp.offset) for tp in found.topic_partitions])


def run_records():
    with check("create_topic"):
        create_topic(len(story.CODECS))
    for partition, codec in enumerate(story.CODECS):
        with check(f"codec_{codec}"):
            produce(codec, partition)
            equal(story.records(codec), read_records(partition))
    with check("look_up"):
        look_up()
    with check("offsets"):
        commit_and_read_back()
        alter_offsets()


def write(writer, transaction):
    """Begins a transaction, produces its records and waits for the acknowledgements."""
    writer.begin_transaction()
    for value in story.values(transaction):
        for partition in (0, 1):
            writer.produce(TOPIC, partition=partition, value=value, on_delivery=offset_of)
    flush(writer)


def send_offset(writer, offset):
    reader = consumer()
    writer.send_offsets_to_transaction([TopicPartition(TOPIC, 0, offset)], reader.consumer_group_metadata(), TIMEOUT_S)
    reader.close()


def committed_offset():
    reader = consumer()
    [committed] = reader.committed([TopicPartition(TOPIC, 0)], TIMEOUT_S)
    reader.close()
    return committed.offset


def end_offset(isolation):
    reader = consumer(**{"isolation.level": isolation})
    _, end = reader.get_watermark_offsets(TopicPartition(TOPIC, 0), TIMEOUT_S)
    reader.close()
    return end


def expect_fenced(writer):
    try:
        writer.commit_transaction(TIMEOUT_S)
    except KafkaException as error:
        equal(KafkaError._FENCED, error.args[0].code())
    else:
        raise AssertionError("the old producer was not fenced")


def expect_transactions(isolation, *transactions):
    expected = story.values(*transactions)

    def is_done(messages):
        return any(message.value() == expected[-1] for message in messages)

    for messages in read([0, 1], is_done, **{"isolation.level": isolation}).values():
        equal(expected, [message.value() for message in messages])


def run_transactions():
    old = producer(**{"transactional.id": f"{TOPIC}-writer"})
    with check("commit"):
        create_topic(2)
        old.init_transactions(TIMEOUT_S)
        write(old, "first")
        send_offset(old, 5)
        old.commit_transaction(TIMEOUT_S)
        equal(5, committed_offset())
    with check("abort"):
        write(old, "aborted")
        send_offset(old, 9)
        old.abort_transaction(TIMEOUT_S)
        equal(5, committed_offset())
    with check("open"):
        write(old, "second")
        old.commit_transaction(TIMEOUT_S)
        write(old, "cut off")
        equal(story.PER_PARTITION, end_offset("read_uncommitted") - end_offset("read_committed"))
    with check("fencing"):
        replacement = producer(**{"transactional.id": f"{TOPIC}-writer"})
        replacement.init_transactions(TIMEOUT_S)
        expect_fenced(old)
        write(replacement, "last")
        replacement.commit_transaction(TIMEOUT_S)
    with check("read_committed"):
        expect_transactions("read_committed", "first", "second", "last")
    with check("read_uncommitted"):
        expect_transactions("read_uncommitted", "first", "aborted", "second", "cut off", "last")


if __name__ == "__main__":
    run_records() if SCENARIO == "records" else run_transactions()

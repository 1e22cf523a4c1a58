"""Runs a scenario of the client matrix with aiokafka: `with_aiokafka.py records|transactions BOOTSTRAP NAME`."""

import asyncio

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from aiokafka.errors import ProducerFenced
from aiokafka.structs import OffsetAndMetadata

import story
from story import TIMEOUT_S, check, equal

SCENARIO, BOOTSTRAP, TOPIC = story.arguments()
GROUP = f"{TOPIC}-group"
PARTITIONS = [TopicPartition(TOPIC, 0), TopicPartition(TOPIC, 1)]


async def create_topic(partitions):
    admin = AIOKafkaAdminClient(bootstrap_servers=BOOTSTRAP)
    await admin.start()
    response = await admin.create_topics([NewTopic(TOPIC, partitions, 1)])
    equal([(TOPIC, 0, None)], [tuple(error) for error in response.topic_errors])
    # Kafka's broker learns of a new topic some time after the controller creates it.
    while not (found := (await admin.describe_topics([TOPIC]))[0]["partitions"]):
        await asyncio.sleep(0.05)
    equal(partitions, len(found))
    await admin.close()


def producer(**settings):
    return AIOKafkaProducer(bootstrap_servers=BOOTSTRAP, enable_idempotence=True, linger_ms=20, **settings)


def consumer(**settings):
    return AIOKafkaConsumer(bootstrap_servers=BOOTSTRAP, group_id=GROUP, enable_auto_commit=False, **settings)


async def produce(codec, partition):
    async with producer(compression_type=None if codec == "none" else codec) as sender:
        sent = [
            await sender.send(TOPIC, record.value, record.key, partition, record.timestamp_ms, record.headers)
            for record in story.records(codec)
        ]
        equal(list(range(story.COUNT)), [(await future).offset for future in sent])


async def read(partitions, is_done, **settings):
    """Consumes the partitions from the beginning until `is_done` accepts the messages of each."""
    found = {partition: [] for partition in partitions}
    async with consumer(**settings) as reader:
        reader.assign(partitions)
        await reader.seek_to_beginning()
        while not all(map(is_done, found.values())):
            for partition, messages in (await reader.getmany(timeout_ms=500)).items():
                found[partition].extend(messages)
    return found


async def read_records(partition):
    messages = (await read([partition], lambda read: len(read) >= story.COUNT))[partition]
    return [story.Record(m.offset, m.timestamp, m.key, m.value, list(m.headers)) for m in messages]


async def look_up():
    async with consumer() as reader:
        [first, _] = PARTITIONS
        equal({first: 0}, await reader.beginning_offsets([first]))
        equal({first: story.COUNT}, await reader.end_offsets([first]))
        equal(50, (await reader.offsets_for_times({first: story.START_MS + 50}))[first].offset)
        equal({first: None}, await reader.offsets_for_times({first: story.START_MS + story.COUNT}))


async def commit_and_read_back():
    [first, second] = PARTITIONS
    async with consumer() as reader:
        reader.assign([first])
        await reader.commit({first: OffsetAndMetadata(42, "half way")})
    async with consumer() as reader:
        equal(42, await reader.committed(first))
        equal(None, await reader.committed(second))
    admin = AIOKafkaAdminClient(bootstrap_servers=BOOTSTRAP)
    await admin.start()
    equal({first: OffsetAndMetadata(42, "half way")}, await admin.list_consumer_group_offsets(GROUP))
    await admin.close()


async def run_records():
    with check("create_topic"):
        await create_topic(len(story.CODECS))
    for number, codec in enumerate(story.CODECS):
        with check(f"codec_{codec}"):
            await produce(codec, number)
            equal(story.records(codec), await read_records(TopicPartition(TOPIC, number)))
    with check("look_up"):
        await look_up()
    with check("offsets"):
        await commit_and_read_back()


async def write(writer, transaction):
    """Begins a transaction, produces its records and waits for the acknowledgements."""
    await writer.begin_transaction()
    sent = [
        await writer.send(TOPIC, value, partition=partition.partition)
        for value in story.values(transaction)
        for partition in PARTITIONS
    ]
    await asyncio.gather(*sent)


async def committed_offset():
    async with consumer() as reader:
        # aiokafka cannot request stable offsets, and Kafka completes a transaction only after responding to EndTxn.
        while (offset := await reader.committed(PARTITIONS[0])) is None:
            await asyncio.sleep(0.05)
        return offset


async def end_offset(isolation):
    async with consumer(isolation_level=isolation) as reader:
        return (await reader.end_offsets(PARTITIONS))[PARTITIONS[0]]


async def expect_fenced(writer):
    try:
        await writer.commit_transaction()
    except ProducerFenced:
        return
    raise AssertionError("the old producer was not fenced")


async def expect_transactions(isolation, *transactions):
    expected = story.values(*transactions)

    def is_done(messages):
        return any(message.value == expected[-1] for message in messages)

    for messages in (await read(PARTITIONS, is_done, isolation_level=isolation)).values():
        equal(expected, [message.value for message in messages])


async def run_transactions():
    old = producer(transactional_id=f"{TOPIC}-writer")
    with check("commit"):
        await create_topic(len(PARTITIONS))
        await old.start()
        await write(old, "first")
        await old.send_offsets_to_transaction({PARTITIONS[0]: 5}, GROUP)
        await old.commit_transaction()
        equal(5, await committed_offset())
    with check("abort"):
        await write(old, "aborted")
        await old.send_offsets_to_transaction({PARTITIONS[0]: 9}, GROUP)
        await old.abort_transaction()
        equal(5, await committed_offset())
    with check("open"):
        await write(old, "second")
        await old.commit_transaction()
        await write(old, "cut off")
        equal(story.PER_PARTITION, await end_offset("read_uncommitted") - await end_offset("read_committed"))
    with check("fencing"):
        async with producer(transactional_id=f"{TOPIC}-writer") as replacement:
            await expect_fenced(old)
            await write(replacement, "last")
            await replacement.commit_transaction()
        await old.stop()
    with check("read_committed"):
        await expect_transactions("read_committed", "first", "second", "last")
    with check("read_uncommitted"):
        await expect_transactions("read_uncommitted", "first", "aborted", "second", "cut off", "last")


if __name__ == "__main__":
    run = run_records if SCENARIO == "records" else run_transactions
    asyncio.run(asyncio.wait_for(run(), 2 * TIMEOUT_S))

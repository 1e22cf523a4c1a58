"""An at-least-once application for the chaos tests: `processor_aiokafka.py BOOTSTRAP`.

It writes the records of `input` to `output` in upper case, and exits on any error that is not expected.
"""

import asyncio
import logging
import sys

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from aiokafka.errors import CommitFailedError, IllegalStateError


async def process(bootstrap: str) -> None:
    consumer = AIOKafkaConsumer(
        "input",
        bootstrap_servers=bootstrap,
        group_id="processor",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    )
    async with AIOKafkaProducer(bootstrap_servers=bootstrap) as producer, consumer:
        async for record in consumer:
            await producer.send_and_wait("output", record.value.upper())
            try:
                await consumer.commit()
            except (CommitFailedError, IllegalStateError) as error:
                logging.warning("the group has rebalanced, so the record is delivered again: %s", error)


asyncio.run(process(sys.argv[1]))

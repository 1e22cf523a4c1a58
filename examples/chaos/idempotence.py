"""Writes the numbers from 1 to `--records` to `output`, once each.

The bug leaves idempotence off, which is librdkafka's default. A retry then duplicates a write that was applied.
"""

from common import new_producer, options

producer = new_producer({} if options.bug else {"enable.idempotence": True})
for number in range(1, options.records + 1):
    producer.produce("output", str(number))
    producer.flush()

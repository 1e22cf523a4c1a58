"""Writes or reads orders with Confluent's serializers: with_serializers.py write|read BOOTSTRAP REGISTRY_URL.

Each schema language has a topic, and an order's schema refers to a separate customer schema. `write` writes orders 1
and 2 and a tombstone. `read` expects copies of them in TOPIC-copy, followed by order 4.
"""

import json
import sys
from collections.abc import Callable
from typing import Any, NamedTuple

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

TIMEOUT_S = 60
Config = dict[str, Any]
Serializer = Callable[[Any, SerializationContext], bytes | None]


class Language(NamedTuple):
    """The serializers of one schema language."""

    serializer: Callable[[Config], Serializer]
    deserializer: Callable[[bytes | None, SerializationContext], Any]
    order: Callable[[int], Any]


def order(number: int) -> dict[str, Any]:
    return {"id": number, "customer": {"name": "Zoë"}}


def with_reference(client: SchemaRegistryClient, kind: str, name: str, customer: Config, outer: Config) -> Schema:
    """Registers the customer schema, and returns the outer schema with a reference to it."""
    client.register_schema(name, Schema(json.dumps(customer), kind))
    return Schema(json.dumps(outer), kind, [SchemaReference(name, name, 1)])


def avro(client: SchemaRegistryClient) -> Language:
    customer = {"type": "record", "name": "shop.Customer", "fields": [{"name": "name", "type": "string"}]}
    fields = [{"name": "id", "type": "int"}, {"name": "customer", "type": "shop.Customer"}]
    outer = {"type": "record", "name": "shop.Order", "fields": fields}
    schema = with_reference(client, "AVRO", "shop.Customer", customer, outer)
    return Language(lambda conf: AvroSerializer(client, schema, conf=conf), AvroDeserializer(client), order)


def json_schema(client: SchemaRegistryClient) -> Language:
    customer = {"type": "object", "properties": {"name": {"type": "string"}}}
    properties = {"id": {"type": "integer"}, "customer": {"$ref": "customer.json"}}
    outer = {"title": "Order", "type": "object", "properties": properties}
    schema = with_reference(client, "JSON", "customer.json", customer, outer)
    deserializer = JSONDeserializer(None, schema_registry_client=client)
    return Language(lambda conf: JSONSerializer(schema, client, conf=conf), deserializer, order)


def protobuf(client: SchemaRegistryClient) -> Language:
    """The serializer registers the imported file itself. The order is not the first message of its file."""
    name = {"name": "name", "number": 1, "type": "TYPE_STRING"}
    number = {"name": "id", "number": 1, "type": "TYPE_INT32"}
    customer = {"name": "customer", "number": 2, "type": "TYPE_MESSAGE", "typeName": ".shop.Customer"}
    messages = [{"name": "Refund", "field": [number]}, {"name": "Order", "field": [number, customer]}]
    files: list[Config] = [
        {"name": "shop/customer.proto", "messageType": [{"name": "Customer", "field": [name]}]},
        {"name": "shop/order.proto", "dependency": ["shop/customer.proto"], "messageType": messages},
    ]
    pool = descriptor_pool.DescriptorPool()
    for file in files:
        proto = descriptor_pb2.FileDescriptorProto(package="shop", syntax="proto3")
        pool.AddSerializedFile(json_format.ParseDict(file, proto).SerializeToString())
    message = message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))
    return Language(
        lambda conf: ProtobufSerializer(message, client, conf),
        ProtobufDeserializer(message, schema_registry_client=client),
        lambda number: json_format.ParseDict(order(number), message()),
    )


def write(settings: Config, topic: str, language: Language) -> None:
    producer = Producer(settings)
    confs: list[Config] = [{}, {"schema.id.serializer": header_schema_id_serializer}]
    for number, conf in enumerate(confs, start=1):
        context = SerializationContext(topic, MessageField.VALUE, [])
        value = language.serializer(conf)(language.order(number), context)
        producer.produce(topic, value, str(number), headers=context.headers)
    producer.produce(topic, None, "3")
    assert producer.flush(TIMEOUT_S) == 0


def read(settings: Config, topic: str, language: Language) -> None:
    consumer = Consumer({**settings, "group.id": topic})
    consumer.assign([TopicPartition(f"{topic}-copy", 0, 0)])
    for number in range(1, 5):
        record = consumer.poll(TIMEOUT_S)
        assert record is not None
        assert record.key() == str(number).encode(), record.error()
        assert bool(record.headers()) == (number == 2), record.headers()
        value = language.deserializer(record.value(), SerializationContext(topic, MessageField.VALUE, record.headers()))
        assert value == (None if number == 3 else language.order(number)), value
    consumer.close()


def main() -> None:
    action, bootstrap, url = sys.argv[1:]
    settings = {"bootstrap.servers": bootstrap, "enable.metrics.push": False}
    for topic, language in [("avro", avro), ("protobuf", protobuf), ("json", json_schema)]:
        {"write": write, "read": read}[action](settings, topic, language(SchemaRegistryClient({"url": url})))
        print(json.dumps({"check": topic, "ok": True}), flush=True)


if __name__ == "__main__":
    main()

"""Records that are encoded and decoded with registered schemas."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import date
from decimal import Decimal
from enum import Enum

import pytest

from streamkeeper import Json, Record, Streamkeeper, StreamkeeperError

FIELDS: dict[str, str | dict[str, object]] = {
    "id": "long",
    "day": {"type": "int", "logicalType": "date"},
    "price": {"type": "bytes", "logicalType": "decimal", "precision": 20, "scale": 2},
}
ORDER = {"type": "record", "name": "Order", "fields": [{"name": name, "type": kind} for name, kind in FIELDS.items()]}


@pytest.fixture(scope="module")
def registry_server() -> Iterator[Streamkeeper]:
    with Streamkeeper(schema_registry=True) as server:
        yield server


def test_structured_data_is_encoded_and_decoded(registry_server: Streamkeeper) -> None:
    assert registry_server.register_schema("orders-value", ORDER) > 0
    order = {"id": 2**62 + 1, "day": date(2030, 1, 2), "price": Decimal("123456789012345678.90")}
    registry_server.produce("orders", Record(order, key="ann"), Record(None, key="ann"), b"poison")
    by_value = {record.value: record for record in registry_server.records("orders")}
    tombstone, poison = by_value.pop(None), by_value.pop(b"poison")
    [(value, read)] = by_value.items()
    assert value is not None
    assert (value[0], read.key, read.key_data) == (0, b"ann", "ann")
    assert (read.data["id"], read.data["day"]) == (2**62 + 1, "2030-01-02")
    assert "123456789012345678.9" in str(read.json)
    assert tombstone.data is None
    with pytest.raises(StreamkeeperError, match="cannot decode the value at partition 0, offset 2"):
        _ = poison.data
    with pytest.raises(StreamkeeperError, match="id"):
        registry_server.produce("orders", {**order, "id": "one"})


def test_only_decimals_become_decimal(registry_server: Streamkeeper) -> None:
    kinds = {
        **FIELDS,
        "weight": "double",
        "refunds": {"type": "array", "items": ["null", FIELDS["price"]]},
        "units": {"type": "fixed", "name": "Units", "size": 4, "logicalType": "decimal", "precision": 5},
        "ratio": "float",
    }
    fields = [{"name": name, "type": kind} for name, kind in kinds.items()]
    registry_server.register_schema("sales-value", {"type": "record", "name": "Sale", "fields": fields})
    registry_server.register_schema("sales-key", FIELDS["price"])
    values = [1, "2030-01-02", Decimal("9.99"), 9.99, [None, Decimal("-123456789012345678.90")], Decimal(3), 0.5]
    sale = dict(zip(kinds, values))
    registry_server.produce("sales", Record(sale, key=Decimal("0.10")))
    [read] = registry_server.records("sales")
    assert (repr(read.data), read.key_data) == (repr(sale), Decimal("0.10"))


def test_attached_fixture_decodes_keys_and_protobuf_messages(registry_server: Streamkeeper) -> None:
    key_id = registry_server.register_schema("bills-key", '"string"')
    schema = 'syntax = "proto3"; message First {} message Bill { string name = 1; }'
    registry_server.register_schema("bills-value", schema, "PROTOBUF")
    registry_server.produce("bills", Record(Json('{"name": "tea"}', message="Bill"), key="ann"))
    with Streamkeeper(url=registry_server.http) as attached:
        [read] = attached.records("bills")
    assert read.key == b"\0" + key_id.to_bytes(4, "big") + b"\x06ann"
    assert (read.key_data, read.data) == ("ann", {"name": "tea"})


def test_without_a_registry_data_is_json_text(streamkeeper: Streamkeeper) -> None:
    streamkeeper.produce("orders", {"id": 1}, "text")
    structured, text = streamkeeper.records("orders")
    assert (structured.text, structured.data) == ('{"id":1}', {"id": 1})
    with pytest.raises(StreamkeeperError, match="is not JSON"):
        _ = text.data
    with pytest.raises(TypeError, match="its own argument"):
        streamkeeper.produce("orders", ["a", "b"])  # type: ignore[arg-type]


def test_mapping_keys_are_written_as_in_json() -> None:
    class Color(str, Enum):
        RED = "red"

    record = Record({Color.RED: Color.RED, True: 0, None: 0, 7: 0, date(2030, 1, 2): 0})
    assert record.text == '{"red":"red","true":0,"null":0,"7":0,"2030-01-02":0}'

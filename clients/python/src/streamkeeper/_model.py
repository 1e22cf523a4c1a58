"""The values that the fixture takes and returns."""

from __future__ import annotations

from base64 import b64decode, b64encode
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from streamkeeper._json import Json, data_field, from_json_text, to_json_text


class StreamkeeperError(Exception):
    """The server failed to start, or a request to it failed."""

    _status: int | None = None


@dataclass(init=False)
class Record:
    """A record to produce, or one that was read. Strings are encoded as UTF-8.

    A key or value that is not a string or bytes, such as a dict, is structured data. `produce` encodes it with the
    schema of the topic's subject, or as JSON text if the broker has no schema registry.

    Args:
        value: The value, or None for a tombstone.
        key: The key. With a structured value, a string is encoded with the subject TOPIC-key if that exists.
        headers: A mapping, or pairs of name and value if a name is repeated.
        partition: By default, a key selects the same partition as in the Java client, and a record without a key goes
            to partition 0.
        timestamp_ms: Milliseconds since 1970. The default is the broker's time.
    """

    value: bytes | None
    key: bytes | None
    headers: list[tuple[str, bytes | None]]
    partition: int | None
    timestamp_ms: int | None
    offset: int | None
    """The offset of a record that was read."""

    def __init__(
        self,
        value: object,
        *,
        key: object = None,
        headers: Mapping[str, str | bytes | None] | Iterable[tuple[str, str | bytes | None]] = (),
        partition: int | None = None,
        timestamp_ms: int | None = None,
    ) -> None:
        self.value, self.key = _to_data(value), _to_data(key)
        self._has_string_key = isinstance(key, str)
        self._decoded: dict[str, Mapping[str, Any] | None] = {}
        pairs = headers.items() if isinstance(headers, Mapping) else headers
        self.headers = [(name, _to_bytes(data)) for name, data in pairs]
        self.partition, self.timestamp_ms, self.offset = partition, timestamp_ms, None

    @property
    def text(self) -> str | None:
        """The value, decoded as UTF-8. Raises UnicodeDecodeError for other data; use `value` for that."""
        return None if self.value is None else self.value.decode()

    @property
    def json(self) -> str | None:
        """The value as JSON text: decoded with its schema, or else as it is stored."""
        decoded = self._decoded_json("value")
        return self.text if decoded is None else decoded

    @property
    def data(self) -> Any:  # noqa: ANN401
        """The value, decoded with its schema or else as JSON. Raises StreamkeeperError if it cannot be decoded."""
        try:
            text = self.json
            return None if text is None else self._parse("value", text)
        except ValueError as error:
            raise StreamkeeperError(f"the value has no schema and is not JSON ({error}); use text or value") from None

    @property
    def key_data(self) -> Any:  # noqa: ANN401
        """The key, decoded with its schema or else as UTF-8. Raises StreamkeeperError if it cannot be decoded."""
        decoded = self._decoded_json("key")
        if decoded is not None:
            return self._parse("key", decoded)
        try:
            return None if self.key is None else self.key.decode()
        except UnicodeDecodeError:
            raise StreamkeeperError("the key has no schema and is not UTF-8; use key") from None

    def _parse(self, part: str, text: str) -> Any:  # noqa: ANN401
        decoded = self._decoded.get(part) or {}
        return from_json_text(text, decoded.get("decimal_mask", ""))

    def _decoded_json(self, part: str) -> str | None:
        decoded = self._decoded.get(part)
        if decoded is None:
            return None
        if "error" in decoded:
            place = f"partition {self.partition}, offset {self.offset}"
            raise StreamkeeperError(f"cannot decode the {part} at {place}: {decoded['error']}")
        return str(decoded["json"])


@dataclass(frozen=True)
class Member:
    """A member of a group. `partitions` holds its assigned topics and partitions, sorted."""

    id: str
    client_id: str
    host: str
    partitions: list[tuple[str, int]]


@dataclass(frozen=True)
class GroupOffset:
    """A group's committed offset, if any, and its lag in one partition."""

    topic: str
    partition: int
    committed: int | None
    end: int
    lag: int


def record_to_json(record: Record) -> dict[str, object]:
    def encode(data: bytes | None) -> str | None:
        return None if data is None else b64encode(data).decode()

    def field(name: str, data: bytes | None) -> dict[str, object]:
        return {f"{name}_data": data_field(data)} if isinstance(data, Json) else {name: encode(data)}

    key = record.key
    if isinstance(record.value, Json) and record._has_string_key and key is not None:
        key = Json(to_json_text(key.decode()))
    return {
        **field("key", key),
        **field("value", record.value),
        "headers": [{"key": name, "value": encode(data)} for name, data in record.headers],
        "partition": record.partition,
        "timestamp_ms": record.timestamp_ms,
    }


def record_from_json(fields: Mapping[str, Any]) -> Record:
    def decode(text: str | None) -> bytes | None:
        return None if text is None else b64decode(text)

    record = Record(
        decode(fields["value"]),
        key=decode(fields["key"]),
        headers=[(header["key"], decode(header["value"])) for header in fields["headers"]],
        partition=fields["partition"],
        timestamp_ms=fields["timestamp_ms"],
    )
    record.offset = fields["offset"]
    record._decoded = {"key": fields.get("key_data"), "value": fields.get("value_data")}
    return record


def _to_data(data: object) -> bytes | None:
    if isinstance(data, Json):
        return data
    if data is None or isinstance(data, (str, bytes, bytearray, memoryview)):
        return _to_bytes(data)
    return Json(to_json_text(data))


def _to_bytes(data: object) -> bytes | None:
    if isinstance(data, str):
        return data.encode()
    if isinstance(data, (bytes, bytearray, memoryview)):
        return bytes(data)
    if data is None:
        return None
    raise TypeError(f"a header value must be str, bytes or None, not {type(data).__name__}")

"""Structured keys and values, which travel to the broker as JSON text."""

from __future__ import annotations

import json
from collections.abc import Mapping
from datetime import date, time
from decimal import Decimal
from typing import Any
from uuid import UUID


class Json(bytes):
    """JSON text that `produce` encodes with a registered schema, by default the latest one of the topic's subject.

    Args:
        text: The JSON text.
        message: A Protobuf message other than the schema's first.
        subject: A subject other than TOPIC-value or TOPIC-key.
        schema_id: The id of the schema to use, such as an older version.
    """

    _options: dict[str, object]

    def __new__(
        cls, text: str | bytes, *, message: str | None = None, subject: str | None = None, schema_id: int | None = None
    ) -> Json:
        if not isinstance(text, (str, bytes)):
            raise TypeError(f"Json takes JSON text, not {type(text).__name__}; convert it with json.dumps")
        instance = super().__new__(cls, text.encode() if isinstance(text, str) else text)
        instance._options = {"message": message, "subject": subject, "id": schema_id}
        return instance


def data_field(data: Json) -> dict[str, object]:
    """Return the `key_data` or `value_data` of a record in the test control API."""
    return {"json": data.decode(), **data._options}


def from_json_text(text: str, decimal_mask: str) -> Any:  # noqa: ANN401
    """Like `json.loads`, but the nth number becomes a Decimal if the nth character of the mask is "1"."""
    if not decimal_mask:
        return json.loads(text)
    marks = iter(decimal_mask)
    return json.loads(
        text,
        parse_int=lambda number: Decimal(number) if next(marks, "0") == "1" else int(number),
        parse_float=lambda number: Decimal(number) if next(marks, "0") == "1" else float(number),
    )


def to_json_text(data: object) -> str:
    """Like `json.dumps`, but keep decimals exact, and accept dates, times and UUIDs."""
    if isinstance(data, Mapping):
        fields = (f"{json.dumps(_field_name(name))}:{to_json_text(value)}" for name, value in data.items())
        return "{" + ",".join(fields) + "}"
    if isinstance(data, (list, tuple)):
        return "[" + ",".join(to_json_text(item) for item in data) + "]"
    if isinstance(data, Decimal):
        return f"{data:f}"
    if isinstance(data, (date, time)):
        return json.dumps(data.isoformat())
    if isinstance(data, UUID):
        return json.dumps(str(data))
    return json.dumps(data, allow_nan=False, ensure_ascii=False)


def _field_name(key: object) -> str:
    """Convert a mapping's key. `str` would give an enum's name, and Python's spelling of True and None."""
    if isinstance(key, str):
        return key
    return json.dumps(key) if key is None or isinstance(key, int) else str(key)

"""Describes a test's failure for `streamkeeper chaos`."""

from __future__ import annotations

import linecache
import traceback
from pathlib import Path
from typing import NamedTuple

FAILURE_CHARS_MAX = 8000
MESSAGE_CHARS_MAX = 7000
"""Leaves room for the location."""
STATEMENT_LINES_MAX = 20
ERRORS_MAX = 100


class Failure(NamedTuple):
    check: str
    """Identifies where the test failed. It has no run-time values or line numbers, so that users can accept it."""
    text: str


def describe(error: BaseException, test_file: Path) -> Failure:
    """Describe an error and those that it wraps, as from a thread or a task group. Each has a line in the check."""
    errors = [error]
    for outer in errors:
        members = getattr(outer, "exceptions", ())
        # An error in a `finally` block replaces the one before it.
        replaced = None if outer.__suppress_context__ else outer.__context__
        wrapped = [outer.__cause__, replaced, *(members if isinstance(members, tuple) else ())]
        errors += [inner for inner in wrapped if isinstance(inner, BaseException)][: ERRORS_MAX - len(errors)]
    return _merge([_locate(each, test_file) for each in errors])


def _merge(failures: list[Failure]) -> Failure:
    texts = dict(failures)
    return Failure("\n".join(sorted(texts)), "\n".join(texts.values()))


def _locate(error: BaseException, test_file: Path) -> Failure:
    """Locate an error in the test's file, or else in the user's other code, such as a fixture in conftest.py."""
    kind = type(error).__name__
    message = "".join(traceback.format_exception_only(type(error), error)).strip()[:MESSAGE_CHARS_MAX]
    stack = traceback.extract_tb(error.__traceback__)
    frames = [frame for frame in stack if Path(frame.filename) == test_file]
    frames = frames or [frame for frame in stack if frame.line and not _is_library(Path(frame.filename))]
    if not frames:
        return Failure(kind, message)
    # The callers tell two uses of one helper apart.
    statements = [_statement(frame) for frame in frames]
    place = f"{frames[-1].filename}:{frames[-1].lineno}"
    return Failure(f"{kind} at {' > '.join(dict.fromkeys(statements))}", f"{message}\nat {place}: {statements[-1]}")


def failure_fields(failures: list[Failure]) -> dict[str, str]:
    """Return the fields for the end of a test. All checks are named, so that an accepted one cannot hide another."""
    check, text = _merge(failures)
    # The broker rejects unpaired surrogates.
    text = text.encode(errors="backslashreplace").decode()
    return {"failure": text[:FAILURE_CHARS_MAX], "check": check}


def _statement(frame: traceback.FrameSummary) -> str:
    """Return the frame's line, and the following ones until its brackets are closed."""
    text = ""
    for line in linecache.getlines(frame.filename)[(frame.lineno or 1) - 1 :][:STATEMENT_LINES_MAX]:
        text = f"{text} {line.strip()}".strip()
        if sum(map(text.count, "([{")) <= sum(map(text.count, ")]}")) and not text.endswith("\\"):
            break
    return text


def _is_library(file: Path) -> bool:
    is_installed = "site-packages" in file.parts or "dist-packages" in file.parts
    return is_installed or any(file.is_relative_to(Path(module).parent) for module in (__file__, traceback.__file__))

"""Assigns each native call a request id, taken from `x-request-id` or generated, and returned in the trailers."""

from __future__ import annotations

import contextvars
import re
import secrets
from collections.abc import Iterable
from typing import Final

REQUEST_ID_KEY: Final = "x-request-id"
_SAFE_ID = re.compile(r"[A-Za-z0-9._:-]{1,64}").fullmatch

request_id: contextvars.ContextVar[str] = contextvars.ContextVar("native_request_id", default="")
"""The request id of the current call. It is set in the call's own task."""


def choose_request_id(metadata: Iterable[tuple[str, str | bytes]]) -> str:
    for name, value in metadata:
        if name == REQUEST_ID_KEY and isinstance(value, str) and _SAFE_ID(value):
            return value
    return secrets.token_hex(8).upper()

"""Reads the JSON bodies of admin requests. As in MinIO, field names are case-insensitive and null means absent."""

from __future__ import annotations

import json
import re
from datetime import UTC, datetime
from typing import Any, Final

from dataplane.contracts.minio_admin import MinioAdminError

_UNSTORABLE: Final = re.compile(r"[\x00\ud800-\udfff]")


def bad_body(reason: str) -> MinioAdminError:
    return MinioAdminError(400, "XMinioAdminConfigBadJSON", reason)


class BodyFields:
    """A JSON object. The constructor and all methods raise `MinioAdminError` for invalid input."""

    def __init__(self, body: bytes) -> None:
        try:
            document = json.loads(body)
        except ValueError, RecursionError:
            raise bad_body("The body is not valid JSON.") from None
        if not isinstance(document, dict):
            raise bad_body("The body must be a JSON object.")
        self._fields = {name.lower(): value for name, value in document.items() if value is not None}

    def has(self, name: str) -> bool:
        return name.lower() in self._fields

    def text(self, name: str) -> str:
        return _checked_text(name, self._get(name, "", "a string"))

    def texts(self, name: str) -> list[str]:
        return list(dict.fromkeys(_checked_text(name, item) for item in self._get(name, [], "a list")))

    def flag(self, name: str) -> bool:
        return bool(self._get(name, False, "true or false"))

    def number(self, name: str) -> int:
        return int(self._get(name, 0, "an integer"))

    def document(self, name: str) -> dict[str, Any] | None:
        return self._get(name, {}, "an object") if self.has(name) else None

    def timestamp(self, name: str) -> datetime | None:
        if not (text := self.text(name)):
            return None
        try:
            moment = datetime.fromisoformat(text)
            if moment.tzinfo is not None:
                return moment.astimezone(UTC).replace(microsecond=0)
        except ValueError, OverflowError:
            pass
        raise bad_body(f"The field {name} is {text[:64]!r}. Use a time such as 2030-01-31T12:00:00Z.")

    def _get(self, name: str, default: object, expected: str) -> Any:
        value = self._fields.get(name.lower(), default)
        if type(value) is not type(default):
            raise bad_body(f"The field {name} must be {expected}.")
        return value


def _checked_text(name: str, value: object) -> str:
    if not isinstance(value, str) or _UNSTORABLE.search(value):
        raise bad_body(f"The field {name} must contain Unicode text without NUL characters.")
    return value

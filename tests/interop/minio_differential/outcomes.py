"""Runs a step, and reduces its result and its effects to values that two servers can have in common."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

import urllib3
from minio.error import MinioAdminException, S3Error

from tests.interop.minio_differential.scripts import Step
from tests.interop.minio_differential.session import Session, object_headers

_STARTED = datetime.now(UTC)
_TIME = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z|\+00:00)")
_GENERATED = re.compile(
    r"(?<=Signature=)\w+|(?<=signature=)\w+|(?<=policy=)\S+|\d{8}T\d{6}Z|\d{8}(?=/|%2F)|(?<=atime:)[\d#]+|\b[0-9a-v]{20}\b"
)
"""Matches signatures and their dates, the access times of files, and the IDs that mc gives to rules."""
_VOLATILE = re.compile("speed|duration|dns|elapsed|time|timeLeft|serverMap|Scheme|Usage|sequencer|total|transferred")
"""Matches the fields that depend on timing or on the transport."""
_PROGRESS = ("totalCount", "totalSize", "eventTime", "eventType")
"""The fields of a message about a copy that depend on the order of concurrent copies."""
_UNORDERED = frozenset(("Action", "Statement", "members", "memberOf", "policies", "users", "groups"))
_CONCURRENT = re.compile(r"mc (cp|mv|mirror|share|admin|anonymous) ")
"""Matches the steps whose messages have no defined order."""
_CHANGES_VERSIONS = re.compile("tag|retention|legal")


@dataclass(frozen=True, slots=True)
class Outcome:
    failed: bool
    fields: dict[str, Any]
    """The normalized values by their paths, which start with `status`, `result` or `effects`."""
    text: str
    """The original result, including the wording of errors."""


def run_step(step: Step, session: Session, names: dict[str, Any]) -> Outcome:
    status, result = session.run_command(step.text) if step.is_command else _evaluate(step.text, names)
    # A watching command is killed at an arbitrary point, so its effects vary.
    effects = {} if step.text.endswith("&") else session.effects(reread=bool(_CHANGES_VERSIONS.search(step.text)))
    normal = _normalized({"status": status, "result": result, "effects": effects}, session.aliases)
    if _CONCURRENT.match(step.text) and isinstance(normal.get("result"), list):
        normal["result"].sort(key=str)
    return Outcome(status != 0, dict(_flattened(normal, "")), json.dumps(result, default=str))


def _evaluate(expression: str, names: dict[str, Any]) -> tuple[int, Any]:
    try:
        return 0, _plain(eval(expression, names))
    except S3Error as error:
        return error.response.status, {"Code": error.code, "Message": error.message}
    except (MinioAdminException, UnboundLocalError) as error:
        # `config_get` and `config_history` fail in their own cleanup after any error response.
        cause: Any = error if isinstance(error, MinioAdminException) else error.__context__
        return int(cause._code), json.loads(cause._body)


def _plain(value: Any) -> Any:
    """Convert a result of minio-py to the types of JSON."""
    if isinstance(value, urllib3.BaseHTTPResponse):
        value = {"status": value.status, "headers": value.headers, "body": value.data}
    elif isinstance(value, urllib3.HTTPHeaderDict):
        value = object_headers(value)
    if isinstance(value, Mapping):
        return {name: _plain(item) for name, item in value.items()}
    if isinstance(value, list | tuple | Iterator):
        return [_plain(item) for item in value]
    if isinstance(value, datetime | bytes):
        return str(value)
    return _plain(vars(value)) if hasattr(value, "__dict__") else value


def _normalized(value: Any, aliases: Mapping[str, str], name: str = "") -> Any:
    if isinstance(value, dict):
        if value.get("status") == "error" and isinstance(value.get("error"), dict):
            cause = value["error"].get("cause", {})
            return {"error": (cause.get("error") or {}).get("Code") or _normalized(cause.get("message"), aliases)}
        if "Code" in value:
            return {"error": value["Code"]}
        keys = sorted(value.keys() - (_PROGRESS if "totalCount" in value else ()))
        return {key: _normalized(value[key], aliases, key) for key in keys if not _VOLATILE.fullmatch(key)}
    if isinstance(value, list):
        items = [_normalized(item, aliases) for item in value]
        return sorted(items, key=str) if name in _UNORDERED else items
    return _normalized_text(value, aliases, name) if isinstance(value, str) else value


def _normalized_text(text: str, aliases: Mapping[str, str], name: str) -> Any:
    if text.startswith(("{", '["')):
        return _normalized(json.loads(text), aliases, name)
    if name in ("policyName", "policy", "groupPolicy"):
        return sorted(text.split(","))
    if text.startswith("curl "):
        text = " ".join(sorted(text.split(" -F ")))
    for original, alias in aliases.items():
        text = text.replace(original, alias)
    return _GENERATED.sub("*", _TIME.sub(_days_from_now, text))


def _days_from_now(match: re.Match[str]) -> str:
    return f"day {round((datetime.fromisoformat(match[0]) - _STARTED).total_seconds() / 86_400)}"


def _flattened(value: Any, path: str) -> Iterator[tuple[str, Any]]:
    if isinstance(value, dict | list):
        for name, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _flattened(item, f"{path}.{name}" if path else str(name))
    else:
        yield path, value

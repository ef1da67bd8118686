"""Defines a bucket's access logging rule, its stored form, and the keys of its log objects.

The fields `journal`, `roll_seconds`, `batch_size` and `key_filter` are Ceph extensions.
"""

from __future__ import annotations

import enum
import json
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from typing import Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.log_lines import LogDestination
from dataplane.runtime.parsed_documents import cached_parser
from s3gateway.routing.addressing import RESERVED_PREFIX
from s3gateway.settings import MAX_KEY_BYTES

DELIVERY_DAY: Final = "*"
"""The value of a destination's `day` that means the day of delivery. "" means that keys have no date folders."""
UNIQUE_CHARACTERS: Final = 16
"""The length of the unique suffix of a log object's key."""
_SAMPLE_TIME: Final = datetime(2000, 1, 1, tzinfo=UTC)


class KeyFormat(enum.StrEnum):
    """The key formats of log objects. The values are persisted."""

    SIMPLE = "simple"
    DELIVERY_TIME = "delivery-time"
    EVENT_TIME = "event-time"


@dataclass(frozen=True, slots=True)
class KeyFilter:
    """Selects the keys whose changes are logged. A field that is None matches all keys."""

    prefix: str | None = None
    suffix: str | None = None

    def matches(self, key: str) -> bool:
        return key.startswith(self.prefix or "") and key.endswith(self.suffix or "")


NO_FILTER: Final = KeyFilter()


@dataclass(frozen=True, slots=True)
class LoggingRule:
    target_bucket: str
    prefix: str
    key_format: KeyFormat = KeyFormat.SIMPLE
    journal: bool = False
    """Whether to log only object changes, in a shorter format, and persist each before its response is sent."""
    roll_seconds: int | None = None
    """The minimum time for which lines accumulate before delivery, or None to use the node's setting."""
    batch_size: int = 0
    """Ceph's RecordsBatchSize, which is only stored and returned. Lines are always written in sub-second batches."""
    key_filter: KeyFilter = NO_FILTER
    extended: bool = False
    """Whether the configuration used any Ceph extension, in which case responses include the extensions."""

    def destination(self, source: BucketRecord, moment: datetime) -> LogDestination:
        """Return the log destination for a request to `source` at `moment` (UTC)."""
        if self.key_format is KeyFormat.SIMPLE:
            return LogDestination(self.target_bucket, self.prefix, "", "")
        folders = f"{source.tenant_name}/{source.region}/{source.name}/"
        day = DELIVERY_DAY if self.key_format is KeyFormat.DELIVERY_TIME else f"{moment:%Y-%m-%d}"
        return LogDestination(self.target_bucket, self.prefix, folders, day)


def object_key(destination: LogDestination, moment: datetime, unique: str) -> str:
    """Return a log object's key, `prefix[owner/region/bucket/YYYY/MM/DD/]YYYY-MM-DD-hh-mm-ss-unique`.

    When partitioning by event time, the time of day is 00-00-00.
    """
    if destination.day in ("", DELIVERY_DAY):
        day, clock = f"{moment:%Y-%m-%d}", f"{moment:%H-%M-%S}"
    else:
        day, clock = destination.day, "00-00-00"
    folders = f"{destination.folders}{day.replace('-', '/')}/" if destination.day else ""
    return f"{destination.prefix}{folders}{day}-{clock}-{unique}"


def has_valid_keys(destination: LogDestination) -> bool:
    """Return whether the log keys are neither too long nor reserved, so that clients can read and delete the logs."""
    longest = object_key(destination, _SAMPLE_TIME, "0" * UNIQUE_CHARACTERS)
    return len(longest.encode()) <= MAX_KEY_BYTES and not longest.startswith(RESERVED_PREFIX)


def write_rule(rule: LoggingRule) -> str:
    return json.dumps(asdict(rule), ensure_ascii=False)


@cached_parser
def read_rule(text: str) -> LoggingRule:
    """Parse a stored rule. Raises `ValueError` or `TypeError` if it uses features of a newer version."""
    raw = json.loads(text)
    key_filter = KeyFilter(**raw.pop("key_filter"))
    return LoggingRule(key_format=KeyFormat(raw.pop("key_format")), key_filter=key_filter, **raw)

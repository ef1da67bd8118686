"""Parses and serializes `BucketLoggingStatus`, including Ceph's extensions.

See https://docs.aws.amazon.com/AmazonS3/latest/API/API_PutBucketLogging.html and
https://docs.ceph.com/en/latest/radosgw/s3/bucketops/.
"""

from __future__ import annotations

from typing import Final

from s3gateway.http.errors import not_implemented
from s3gateway.shapes.rules.key_filter import write_key_filter
from s3gateway.shapes.rules.logging_rule import NO_FILTER, KeyFilter, KeyFormat, LoggingRule
from s3gateway.xml.reader import Element
from s3gateway.xml.writer import XmlWriter

_DATE_SOURCES: Final = {"DeliveryTime": KeyFormat.DELIVERY_TIME, "EventTime": KeyFormat.EVENT_TIME}
_DATE_SOURCE_OF: Final = {key_format: name for name, key_format in _DATE_SOURCES.items()}
_JOURNAL_OF: Final = {"Standard": False, "Journal": True}
_EXTENSIONS: Final = ("LoggingType", "ObjectRollTime", "RecordsBatchSize", "Filter")
_MAX_ROLL_SECONDS: Final = 7 * 24 * 3600
_MAX_BATCH: Final = 1_000_000


def parse_logging(root: Element) -> LoggingRule | None:
    """Parse a logging rule, or return None if the document disables logging.

    Raises MalformedXML, or NotImplemented for a regular expression filter.
    """
    enabled = root.child("LoggingEnabled")
    root.require_name("BucketLoggingStatus")
    if enabled is None:
        return None
    target, prefix = enabled.text_of("TargetBucket"), enabled.raw_text_of("TargetPrefix")
    journal = _JOURNAL_OF.get(enabled.text_of("LoggingType", "Standard") or "")
    if not target or prefix is None or journal is None:
        raise enabled.malformed("needs <TargetBucket> and <TargetPrefix>; <LoggingType> must be Standard or Journal")
    roll_seconds = _number(enabled, "ObjectRollTime", _MAX_ROLL_SECONDS)
    return LoggingRule(
        target_bucket=target,
        prefix=prefix,
        key_format=_key_format(enabled.child("TargetObjectKeyFormat")),
        journal=journal,
        roll_seconds=roll_seconds,
        batch_size=_number(enabled, "RecordsBatchSize", _MAX_BATCH) or 0,
        key_filter=_key_filter(enabled.child("Filter")),
        extended=any(enabled.child(name) is not None for name in _EXTENSIONS),
    )


def require_no_target_grants(root: Element, owner: str) -> None:
    """Refuse grants on log objects, except for those to `owner`, the target's tenant, which has all access anyway."""
    lists = (grants for enabled in root.all("LoggingEnabled") for grants in enabled.all("TargetGrants"))
    for grant in (grant for grants in lists for grant in grants.children):
        grantee = grant.child("Grantee")
        if grantee is None or grantee.text_of("ID") != owner or grantee.child("URI") or grantee.child("EmailAddress"):
            raise not_implemented("LoggingEnabled/TargetGrants", "Grant access with a policy of the target bucket.")


def logging_document(rule: LoggingRule | None, roll_seconds: int) -> bytes:
    """Serialize a logging rule. `roll_seconds` is the default to report if the rule sets none."""
    xml = XmlWriter("BucketLoggingStatus")
    if rule is not None:
        xml.open("LoggingEnabled")
        xml.text("TargetBucket", rule.target_bucket)
        xml.text("TargetPrefix", rule.prefix)
        _write_key_format(xml, rule.key_format)
        if rule.extended:
            xml.text("LoggingType", "Journal" if rule.journal else "Standard")
            xml.text("ObjectRollTime", roll_seconds if rule.roll_seconds is None else rule.roll_seconds)
            xml.text("RecordsBatchSize", rule.batch_size)
            write_key_filter(xml, prefix=rule.key_filter.prefix, suffix=rule.key_filter.suffix)
        xml.close("LoggingEnabled")
    return xml.document()


def flushed_document(root: str, key: str | None) -> bytes:
    """Serialize Ceph's response to a log flush, which names the log object."""
    xml = XmlWriter(root)
    xml.optional("FlushedLoggingObject", key)
    return xml.document()


def _key_format(element: Element | None) -> KeyFormat:
    if element is None or element.child("SimplePrefix") is not None:
        return KeyFormat.SIMPLE
    partitioned = element.child("PartitionedPrefix")
    source = "" if partitioned is None else partitioned.text_of("PartitionDateSource", "DeliveryTime")
    if source not in _DATE_SOURCES:
        raise element.malformed("needs DeliveryTime or EventTime in <PartitionDateSource>")
    return _DATE_SOURCES[source]


def _write_key_format(xml: XmlWriter, key_format: KeyFormat) -> None:
    xml.open("TargetObjectKeyFormat")
    if key_format is KeyFormat.SIMPLE:
        xml.text("SimplePrefix", "")
    else:
        xml.open("PartitionedPrefix")
        xml.text("PartitionDateSource", _DATE_SOURCE_OF[key_format])
        xml.close("PartitionedPrefix")
    xml.close("TargetObjectKeyFormat")


def _key_filter(element: Element | None) -> KeyFilter:
    key = None if element is None else element.child("S3Key")
    if key is None:
        return NO_FILTER
    found: dict[str, str] = {}
    for rule in key.all("FilterRule"):
        name, value = rule.text_of("Name"), rule.raw_text_of("Value")
        if name == "regex":
            raise not_implemented("A filter of access logs by a regular expression")
        if name not in ("prefix", "suffix") or name in found or value is None:
            raise rule.malformed("needs a <Value>, and prefix or suffix as a <Name> that no other rule has")
        found[name] = value
    return KeyFilter(**found)


def _number(element: Element, name: str, maximum: int) -> int | None:
    text = element.text_of(name)
    if text is None:
        return None
    if not text.isascii() or not text.isdigit() or len(text) > 20 or int(text) > maximum:
        raise element.malformed(f"needs a whole number up to {maximum} in <{name}>")
    return int(text)

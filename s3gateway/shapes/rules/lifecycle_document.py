"""Serializes lifecycle rules as a `LifecycleConfiguration`, with the elements in the same order as S3."""

from __future__ import annotations

from dataplane.lifecycle.rules import Configuration, Filter, Rule
from s3gateway.http.headers import iso_date
from s3gateway.xml.writer import XmlWriter


def lifecycle_document(configuration: Configuration) -> bytes:
    xml = XmlWriter("LifecycleConfiguration")
    for rule in configuration.rules:
        xml.open("Rule")
        xml.text("ID", rule.id)
        if rule.old_form:
            xml.text("Prefix", rule.filter.prefix or "")
        else:
            _write_filter(xml, rule.filter)
        xml.text("Status", "Enabled" if rule.enabled else "Disabled")
        _write_actions(xml, rule)
        xml.close("Rule")
    return xml.document()


def _write_filter(xml: XmlWriter, which: Filter) -> None:
    sizes = (which.larger_than, which.smaller_than)
    joined = (which.prefix is not None) + len(which.tags) + sum(size is not None for size in sizes) > 1
    xml.open("Filter")
    if joined:
        xml.open("And")
    xml.optional("Prefix", which.prefix)
    for key, value in which.tags:
        xml.open("Tag")
        xml.text("Key", key)
        xml.text("Value", value)
        xml.close("Tag")
    xml.optional("ObjectSizeGreaterThan", which.larger_than)
    xml.optional("ObjectSizeLessThan", which.smaller_than)
    if joined:
        xml.close("And")
    xml.close("Filter")


def _write_actions(xml: XmlWriter, rule: Rule) -> None:
    expiration, past = rule.expiration, rule.noncurrent_expiration
    for name, days_name, transitions in (
        ("Transition", "Days", rule.transitions),
        ("NoncurrentVersionTransition", "NoncurrentDays", rule.noncurrent_transitions),
    ):
        for moved in transitions:
            xml.open(name)
            xml.optional(days_name, moved.days)
            xml.optional("Date", iso_date(moved.date) if moved.date else None)
            xml.optional("NewerNoncurrentVersions", moved.newer_versions or None)
            xml.text("StorageClass", moved.storage_class)
            xml.close(name)
    if expiration is not None:
        xml.open("Expiration")
        xml.optional("Days", expiration.days)
        xml.optional("Date", iso_date(expiration.date) if expiration.date else None)
        if expiration.expired_marker is not None:
            xml.flag("ExpiredObjectDeleteMarker", expiration.expired_marker)
        xml.close("Expiration")
    if past is not None:
        xml.open("NoncurrentVersionExpiration")
        xml.text("NoncurrentDays", past.days)
        xml.optional("NewerNoncurrentVersions", past.newer_versions or None)
        xml.close("NoncurrentVersionExpiration")
    if rule.abort_upload_days is not None:
        xml.open("AbortIncompleteMultipartUpload")
        xml.text("DaysAfterInitiation", rule.abort_upload_days)
        xml.close("AbortIncompleteMultipartUpload")

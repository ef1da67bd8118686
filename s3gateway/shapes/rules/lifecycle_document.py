"""Serializes lifecycle rules as a `LifecycleConfiguration`, with the elements in the same order as S3."""

from __future__ import annotations

from dataplane.lifecycle.rules import LifecycleConfig, LifecycleRule, RuleFilter
from s3gateway.http.headers import iso_date
from s3gateway.xml.writer import XmlWriter


def lifecycle_document(configuration: LifecycleConfig) -> bytes:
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


def _write_filter(xml: XmlWriter, rule_filter: RuleFilter) -> None:
    sizes = (rule_filter.larger_than, rule_filter.smaller_than)
    joined = (rule_filter.prefix is not None) + len(rule_filter.tags) + sum(size is not None for size in sizes) > 1
    xml.open("Filter")
    if joined:
        xml.open("And")
    xml.optional("Prefix", rule_filter.prefix)
    for key, value in rule_filter.tags:
        xml.open("Tag")
        xml.text("Key", key)
        xml.text("Value", value)
        xml.close("Tag")
    xml.optional("ObjectSizeGreaterThan", rule_filter.larger_than)
    xml.optional("ObjectSizeLessThan", rule_filter.smaller_than)
    if joined:
        xml.close("And")
    xml.close("Filter")


def _write_actions(xml: XmlWriter, rule: LifecycleRule) -> None:
    expiration, noncurrent = rule.expiration, rule.noncurrent_expiration
    for name, days_name, transitions in (
        ("Transition", "Days", rule.transitions),
        ("NoncurrentVersionTransition", "NoncurrentDays", rule.noncurrent_transitions),
    ):
        for transition in transitions:
            xml.open(name)
            xml.optional(days_name, transition.days)
            xml.optional("Date", iso_date(transition.date) if transition.date else None)
            xml.optional("NewerNoncurrentVersions", transition.newer_versions or None)
            xml.text("StorageClass", transition.storage_class)
            xml.close(name)
    if expiration is not None:
        xml.open("Expiration")
        xml.optional("Days", expiration.days)
        xml.optional("Date", iso_date(expiration.date) if expiration.date else None)
        if expiration.expired_marker is not None:
            xml.flag("ExpiredObjectDeleteMarker", expiration.expired_marker)
        if expiration.all_versions:
            xml.flag("ExpiredObjectAllVersions", expiration.all_versions)
        xml.close("Expiration")
    if rule.delete_marker_days is not None:
        xml.open("DelMarkerExpiration")
        xml.text("Days", rule.delete_marker_days)
        xml.close("DelMarkerExpiration")
    if noncurrent is not None:
        xml.open("NoncurrentVersionExpiration")
        xml.optional("NoncurrentDays", noncurrent.days or None)
        xml.optional("NewerNoncurrentVersions", noncurrent.newer_versions or None)
        xml.close("NoncurrentVersionExpiration")
    if rule.abort_upload_days is not None:
        xml.open("AbortIncompleteMultipartUpload")
        xml.text("DaysAfterInitiation", rule.abort_upload_days)
        xml.close("AbortIncompleteMultipartUpload")

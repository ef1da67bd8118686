"""Translates another store's lifecycle rules into S3's. A translated rule never deletes more or earlier."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final
from xml.etree.ElementTree import Element, SubElement

from anvil_cli.s3_import.documents import element, xml_text
from dataplane.contracts.objects import STORAGE_CLASSES

_TRANSITIONS: Final = ("Transition", "NoncurrentVersionTransition")
_ACTIONS: Final = ("Expiration", "NoncurrentVersionExpiration", "AbortIncompleteMultipartUpload", *_TRANSITIONS)


@dataclass(slots=True)
class LifecycleTranslation:
    rules: list[Element] = field(default_factory=list)
    left_out: list[str] = field(default_factory=list)
    changed: list[str] = field(default_factory=list)


def translate_rules(root: Element | None) -> LifecycleTranslation:
    """Translate a lifecycle configuration, recording what was changed or omitted.

    Unknown elements are preserved so that the target rejects the rule, because they might restrict what it deletes.
    """
    result = LifecycleTranslation()
    for rule in () if root is None else root.findall("Rule"):
        name = rule_name(rule)
        result.left_out += [f"{name}: {what}" for what in _remove_extensions(rule)]
        _normalize_filter(rule)
        noncurrent = rule.find("NoncurrentVersionExpiration")
        if noncurrent is not None and len(noncurrent) and noncurrent.find("NoncurrentDays") is None:
            SubElement(noncurrent, "NoncurrentDays").text = "1"
            result.changed.append(f"{name}: surplus noncurrent versions expire after one day instead of at once")
        if any(child.tag in _ACTIONS for child in rule):
            result.rules.append(rule)
    return result


def rule_name(rule: Element) -> str:
    return f"rule {rule.findtext('ID', '')!r}"


def lifecycle_text(rules: list[Element]) -> str | None:
    return xml_text(element("LifecycleConfiguration", *rules)) if rules else None


def _remove_extensions(rule: Element) -> list[str]:
    """Remove the actions that only MinIO has, and describe them."""
    removed = []
    for action in list(rule):
        if (flag := action.find("ExpiredObjectAllVersions")) is not None:
            action.remove(flag)
            if flag.text == "true":
                removed.append("<ExpiredObjectAllVersions> is not supported, so only the current version expires")
        if action.tag == "DelMarkerExpiration":
            rule.remove(action)
            removed.append("<DelMarkerExpiration> is not supported")
        elif action.tag in _TRANSITIONS and (tier := action.findtext("StorageClass")) not in STORAGE_CLASSES:
            rule.remove(action)
            removed.append(f"<{action.tag}> to the tier {tier!r} is not supported")
        elif action.tag in _ACTIONS and not len(action):
            rule.remove(action)
    return removed


def _normalize_filter(rule: Element) -> None:
    """Rewrite a rule's filter in standard S3 form.

    MinIO also accepts a rule without a filter, <Prefix> and <Filter> in one document, and an <And> with a single
    condition.
    """
    prefix, conditions = rule.find("Prefix"), rule.find("Filter")
    if conditions is None:
        conditions = SubElement(rule, "Filter")
    if prefix is not None and not (prefix.text and len(conditions)):
        rule.remove(prefix)
        if prefix.text:
            conditions.append(prefix)
    if (joined := conditions.find("And")) is not None and len(joined) < 2:
        conditions.remove(joined)
        conditions.extend(joined)

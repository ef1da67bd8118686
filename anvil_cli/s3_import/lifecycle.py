"""Translates another store's lifecycle rules into Anvil's. A translated rule never deletes more or earlier."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final
from xml.etree.ElementTree import Element, SubElement

from anvil_cli.s3_import.documents import element, xml_text
from dataplane.contracts.objects import STORAGE_CLASSES

_TRANSITIONS: Final = {"Transition": "Days", "NoncurrentVersionTransition": "NoncurrentDays"}
_ACTIONS: Final = (
    "Expiration",
    "NoncurrentVersionExpiration",
    "AbortIncompleteMultipartUpload",
    "DelMarkerExpiration",
    *_TRANSITIONS,
)


@dataclass(slots=True)
class LifecycleTranslation:
    rules: list[Element] = field(default_factory=list)
    left_out: list[str] = field(default_factory=list)


def translate_rules(root: Element | None, *, keep_tiers: bool = False) -> LifecycleTranslation:
    """Translate a lifecycle configuration, recording what was omitted.

    Unknown elements are preserved so that the target rejects the rule, because they might restrict what it deletes.
    """
    result = LifecycleTranslation()
    for rule in () if root is None else root.findall("Rule"):
        name = rule_name(rule)
        result.left_out += [f"{name}: {what}" for what in _remove_unsupported(rule, keep_tiers=keep_tiers)]
        _normalize_filter(rule)
        _add_omitted_days(rule)
        if any(child.tag in _ACTIONS for child in rule):
            result.rules.append(rule)
    return result


def rule_name(rule: Element) -> str:
    return f"rule {rule.findtext('ID', '')!r}"


def lifecycle_text(rules: list[Element]) -> str | None:
    return xml_text(element("LifecycleConfiguration", *rules)) if rules else None


def _remove_unsupported(rule: Element, *, keep_tiers: bool) -> list[str]:
    """Remove elements without effect and transitions to tiers, and describe the latter."""
    removed = []
    for action in list(rule):
        if (flag := action.find("ExpiredObjectAllVersions")) is not None and flag.text == "false":
            action.remove(flag)
        tier = action.findtext("StorageClass")
        if action.tag in _TRANSITIONS and tier not in STORAGE_CLASSES and not keep_tiers:
            rule.remove(action)
            removed.append(
                f"<{action.tag}> to the tier {tier!r} is not imported; create the tier here and add the rule again"
            )
        elif action.tag in _ACTIONS and not len(action):
            rule.remove(action)
    return removed


def _add_omitted_days(rule: Element) -> None:
    """Write out a transition's count of 0 days, which MinIO omits."""
    for name, days in _TRANSITIONS.items():
        for action in rule.findall(name):
            if action.find(days) is None and action.find("Date") is None:
                SubElement(action, days).text = "0"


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

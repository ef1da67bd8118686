"""Finds the lifecycle rules of another store's bucket that would take away the data of a tier or a backup."""

from __future__ import annotations

from xml.etree import ElementTree

from dataplane.contracts.objects import ARCHIVE_CLASSES


def announced_expiry(header: str) -> str | None:
    """Return the date and the rule in `x-amz-expiration`, which stores send even to keys that may not read rules."""
    return header[:200] if "expiry-date=" in header else None


def harmful_rule(document: bytes, folder: str) -> str | None:
    """Return the ID of a rule that expires or archives objects below `folder`, or None. A rule may have the ID ""."""
    try:
        rules = ElementTree.fromstring(document).findall("{*}Rule")  # noqa: S314 - expat limits entity expansion
    except ElementTree.ParseError:
        return None
    for rule in rules:
        selected = rule.findtext(".//{*}Prefix") or ""
        if rule.findtext("{*}Status") != "Enabled" or rule.find(".//{*}Tag/{*}Key") is not None:
            continue  # The objects of tiers and backups have no tags.
        expires = any(rule.findtext(f"{{*}}Expiration/{{*}}{name}", "0") != "0" for name in ("Days", "Date"))
        archives = any(each.text in ARCHIVE_CLASSES for each in rule.findall("{*}Transition/{*}StorageClass"))
        if (expires or archives) and (folder.startswith(selected) or selected.startswith(folder)):
            return rule.findtext("{*}ID", "")
    return None

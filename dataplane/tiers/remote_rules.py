"""Finds the lifecycle rules of a tier's bucket that would take the tier's data away."""

from __future__ import annotations

from xml.etree import ElementTree

from dataplane.contracts.objects import ARCHIVE_CLASSES
from dataplane.tiers.layout import FORMAT


def harmful_rule(document: bytes, prefix: str) -> str | None:
    """Return the ID of a rule that expires or archives objects below `prefix`, or None. A rule may have the ID ""."""
    try:
        rules = ElementTree.fromstring(document).findall("{*}Rule")  # noqa: S314 - expat limits entity expansion
    except ElementTree.ParseError:
        return None
    folder = f"{prefix}{FORMAT}/"
    for rule in rules:
        selected = rule.findtext(".//{*}Prefix") or ""
        if rule.findtext("{*}Status") != "Enabled" or rule.find(".//{*}Tag/{*}Key") is not None:
            continue  # The objects of a tier have no tags.
        expires = any(rule.findtext(f"{{*}}Expiration/{{*}}{name}", "0") != "0" for name in ("Days", "Date"))
        archives = any(each.text in ARCHIVE_CLASSES for each in rule.findall("{*}Transition/{*}StorageClass"))
        if (expires or archives) and (folder.startswith(selected) or selected.startswith(folder)):
            return rule.findtext("{*}ID", "")
    return None

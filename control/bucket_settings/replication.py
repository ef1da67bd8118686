"""Converts replication rules to and from a tree in which a destination's ARN is a remote and a bucket."""

from __future__ import annotations

import re
from copy import deepcopy
from typing import Final
from xml.etree.ElementTree import Element, SubElement

from control.bucket_settings.elements import read_xml, write_xml

_ARN: Final = re.compile(r"arn:aws:s3:::(?P<local>[^/]+)|arn:[^:]+:replication:[^:]*:(?P<remote>[^:]+):(?P<bucket>.+)")
_ORIGINAL: Final = "arn"
"""The attribute with the ARN as it was written, which is kept while it names the same destination."""


def read_rules(text: str) -> Element:
    root = read_xml(text)
    for destination in root.findall("Rule/Destination"):
        if (bucket := destination.find("Bucket")) is not None and (parts := _split(arn := (bucket.text or "").strip())):
            SubElement(destination, "Remote").text, bucket.text = parts
            bucket.set(_ORIGINAL, arn)
    return root


def write_rules(root: Element) -> str:
    root = deepcopy(root)
    for destination in root.findall("Rule/Destination"):
        remote = destination.findtext("Remote") or ""
        for element in destination.findall("Remote"):
            destination.remove(element)
        if (bucket := destination.find("Bucket")) is None:
            continue
        name, original = (bucket.text or "").strip(), bucket.attrib.pop(_ORIGINAL, "")
        if _split(original) == (remote, name):
            bucket.text = original
        elif name and not name.startswith("arn:"):
            bucket.text = f"arn:minio:replication::{remote}:{name}" if remote else f"arn:aws:s3:::{name}"
    return write_xml(root)


def assign_priorities(root: Element) -> None:
    """Give each rule without a priority the highest one. Rules in the form without a filter have none."""
    given = [(each.text or "").strip() for each in root.findall("Rule/Priority")]
    highest = max((int(each) for each in given if each.isdecimal() and len(each) < 10), default=0)
    for rule in root.findall("Rule"):
        if rule.find("Priority") is None and rule.find("Filter") is not None:
            highest += 1
            SubElement(rule, "Priority").text = str(highest)


def remote_buckets(text: str) -> set[tuple[str, str]]:
    """Return the remote and the bucket of each enabled rule that replicates to a remote."""
    enabled = (rule for rule in read_rules(text).findall("Rule") if rule.findtext("Status") == "Enabled")
    pairs = {(rule.findtext("Destination/Remote") or "", rule.findtext("Destination/Bucket") or "") for rule in enabled}
    return {pair for pair in pairs if pair[0]}


def _split(arn: str) -> tuple[str, str] | None:
    found = _ARN.fullmatch(arn)
    return found and (found["remote"] or "", found["bucket"] or found["local"])

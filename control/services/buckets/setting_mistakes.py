"""Finds the bucket settings that S3 accepts, but that cannot work.

The console refuses new ones, and `anvil apply` warns of them. The S3 API stores them, as AWS does.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final
from xml.etree.ElementTree import Element

from control.bucket_settings.elements import UnreadableDocument, read_xml
from control.models import Bucket
from control.services.accounts import encryption_keys
from control.services.iam import policy_mistakes
from dataplane.contracts.buckets import DocumentKind
from dataplane.contracts.seals import DEFAULT_KEY, key_reference

_ORIGIN: Final = re.compile(r"(?P<scheme>[A-Za-z*][\w+.*-]*://)?(?P<host>[^/?#\s]*)(?P<rest>.*)", re.DOTALL)


def find(bucket: Bucket, kind: str, document: str) -> list[str]:
    """Describe the mistakes in the S3 document of a kind. A malformed one is left to the gateway."""
    if kind == DocumentKind.POLICY:
        return policy_mistakes.find(document)
    try:
        if kind == DocumentKind.CORS:
            return list(_unmatchable_origins(read_xml(document)))
        if kind == DocumentKind.ENCRYPTION:
            return list(_unusable_keys(bucket, read_xml(document)))
    except UnreadableDocument:
        pass
    return []


def _unmatchable_origins(root: Element) -> Iterator[str]:
    """Browsers send `scheme://host[:port]`, or `null`. A wildcard can stand for the scheme too."""
    for origin in dict.fromkeys((each.text or "").strip() for each in root.iter("AllowedOrigin")):
        parts = _ORIGIN.fullmatch(origin)
        assert parts is not None
        lacks_scheme = not (parts["scheme"] or origin == "null" or re.match(r"(h(t(t(ps?:?)?)?)?)?\*", origin))
        if lacks_scheme or parts["rest"]:
            corrected = f"{'https://' if lacks_scheme else parts['scheme'] or ''}{parts['host'] or 'HOST'}"
            yield (
                f"No browser sends the origin {origin[:200]}, because an origin has a scheme and no path or final "
                f"slash. Write {corrected[:200]} instead."
            )


def _unusable_keys(bucket: Bucket, root: Element) -> Iterator[str]:
    if not (given := (root.findtext(".//KMSMasterKeyID") or "").strip()):
        return
    reference = key_reference(given, bucket.tenant.name)
    key = encryption_keys.find_row(bucket.tenant_id, reference) if reference else None
    if key is None and reference != DEFAULT_KEY:
        yield (
            f"The tenant {bucket.tenant.name} has no encryption key {given[:200]}, so uploads that rely on this "
            "default fail. Create the key, or choose another."
        )
    elif key is not None and not key.enabled:
        yield (
            f"The encryption key {key.name} is disabled, so uploads that rely on this default fail. Enable it, or "
            "choose another."
        )

"""Parses `RestoreRequest` documents.

Retrieval tiers are validated but have no effect, because restores are immediate. See
https://docs.aws.amazon.com/AmazonS3/latest/API/API_RestoreObject.html.
"""

from __future__ import annotations

import re
from typing import Final

from s3gateway.http.errors import invalid_argument
from s3gateway.xml.reader import Element

MAX_DAYS: Final = 2**31 - 1
_NUMBER: Final = re.compile(r"[+-]?[0-9]{1,10}", re.ASCII)
_TIERS: Final = ("Standard", "Bulk", "Expedited")


def parse_restore(root: Element) -> int:
    """Parse a `RestoreRequest` and return its number of days."""
    root.require_name("RestoreRequest")
    days = root.text_of("Days")
    if days is None:
        raise root.malformed("needs <Days>")
    _check_tier(root)
    number = int(days) if _NUMBER.fullmatch(days) else None
    if number is None or number > MAX_DAYS:
        raise root.malformed(f"needs a whole number up to {MAX_DAYS} in <Days>")
    if number < 1:
        raise invalid_argument("Days", days, "restoration days should be at least 1")
    return number


def _check_tier(root: Element) -> None:
    for parent in (root, *root.all("GlacierJobParameters")):
        tier = parent.text_of("Tier")
        if tier not in _TIERS and (tier is not None or parent is not root):
            raise parent.malformed("needs Standard, Bulk or Expedited in <Tier>")

"""Strict decoding of the URL-safe base64 in which clients hand tokens back."""

from __future__ import annotations

import base64

# With `altchars`, the standard library also accepts "+" and "/", and since Python 3.15 it warns of them. Exchanging the
# two pairs makes them invalid.
_EXCHANGE_ALPHABETS = str.maketrans("-_+/", "+/-_")


def decode_url_safe(text: str) -> bytes:
    """Decode URL-safe base64, with or without padding. Raises `ValueError` for any character of another alphabet."""
    return base64.b64decode(text.translate(_EXCHANGE_ALPHABETS) + "=" * (-len(text) % 4), validate=True)

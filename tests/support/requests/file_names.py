"""Sample file names, including unusual ones that only programs generate."""

from __future__ import annotations

import unicodedata

FILE_NAMES = (
    "plain.txt",
    "Grüße aus Köln.txt",
    unicodedata.normalize("NFD", "Café (macOS).txt"),
    "🎉 party 👩‍👩‍👧.txt",
    "a;b,c.txt",
    'say "hello".txt',
    "it's 100% & more?.txt",
    "=1+1.txt",
    "<b>bold<img src=x onerror=alert(1)>.txt",
    "back\\slash.txt",
    "#hash +plus~tilde.txt",
    "日本語のファイル.txt",
    "x" * 251 + ".txt",
)

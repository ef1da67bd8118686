"""The Debian Reference in four languages, as text and as PDF, read without any of Anvil's code."""

from __future__ import annotations

import gzip
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

FOLDER: Final = Path("/usr/share/debian-reference")
LANGUAGES: Final = ("en", "de", "ja", "zh-cn")
PACKAGES: Final = ("poppler-utils", "poppler-data", *(f"debian-reference-{language}" for language in LANGUAGES))
_HYPHENATED: Final = re.compile(r"\b(\w+)-\n(\w+)")


class Book(NamedTuple):
    key: str
    data: bytes
    text: str


def read_books() -> Iterator[Book]:
    """Yield the eight files. Exits with advice if a package is missing."""
    for language in LANGUAGES:
        pdf = FOLDER / f"debian-reference.{language}.pdf"
        if not pdf.exists() or not shutil.which("pdftotext"):
            raise SystemExit(f"{pdf} or pdftotext is missing. Run: apt-get install {' '.join(PACKAGES)}")
        plain = gzip.decompress(pdf.with_suffix(".txt.gz").read_bytes())
        yield Book(f"{language}.txt", plain, plain.decode())
        yield Book(f"{language}.pdf", pdf.read_bytes(), _without_hyphenation(_text_of(pdf), plain.decode()))


def _text_of(pdf: Path) -> str:
    """Return the text in the order in which it was typeset.

    Without `-raw`, pdftotext reads many tables column by column, which joins unrelated cells into phrases.
    """
    return subprocess.run(["pdftotext", "-raw", pdf, "-"], check=True, capture_output=True).stdout.decode()


def _without_hyphenation(text: str, text_edition: str) -> str:
    """Join the words that a line break divides. The text edition tells whether the hyphen belongs to the word."""
    words = set(re.findall(r"\w+", text_edition))
    return _HYPHENATED.sub(lambda parts: ("" if parts[1] + parts[2] in words else "-").join(parts.groups()), text)

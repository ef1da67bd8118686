"""Texts of documents as people have them."""

from __future__ import annotations

import json
import time

import pytest

from dataplane.indexes.texts import NoText, kind_of, text_of


@pytest.mark.parametrize(
    ("content_type", "key", "kind"),
    [
        ("text/plain; charset=utf-8", "a", "text/plain"),
        ("", "notes/README.md", "text/markdown"),
        ("binary/octet-stream", "a.HTML", "text/html"),
        ("application/ld+json", "a", "application/ld+json"),
        ("image/png", "a.txt", ""),
        ("", "a", ""),
        ("", "a.jpg", ""),
    ],
)
def test_kinds(content_type: str, key: str, kind: str) -> None:
    assert kind_of(content_type, key) == kind


def text(data: bytes, kind: str, content_type: str = "") -> str:
    return text_of(data, kind, content_type, whole=True)


def test_texts() -> None:
    page = "<title>A &amp; B</title><script>x='<p>no';</script><style>p{}</style><p>caf&eacute;<!-- no -->"
    assert text(page.encode(), "text/html") == "A & B café"
    assert (
        text(b'{"title": "caf\\u00e9", "tags": ["a", 1, null, true]}', "application/json") == "title\ncafé\ntags\na\n1"
    )
    assert text(b'{"half": "a docu', "application/json") == '{"half": "a docu'
    assert text(b'"\\ud800"', "application/json") == "?"
    assert text("é".encode("utf-16"), "text/plain") == "é"
    assert text("é".encode("latin-1"), "text/plain", "text/plain; charset=ISO-8859-1") == "é"
    assert text_of("é".encode()[:1], "text/plain", "", whole=False) == ""


@pytest.mark.parametrize(
    ("data", "content_type"), [(b"\xe9", ""), (b"x", "text/plain; charset=klingon"), (b"x", "a; charset=hex")]
)
def test_what_is_no_text(data: bytes, content_type: str) -> None:
    with pytest.raises(NoText, match=r"it is not UTF-8|is unknown"):
        text(data, "text/plain", content_type)


@pytest.mark.parametrize("piece", ["<", "<!--", "<script>", "<p ", "&", "<a>", "<script></script"])
def test_broken_markup_takes_no_longer(piece: str) -> None:
    began = time.process_time()
    text((piece * ((1 << 20) // len(piece))).encode(), "text/html")
    assert time.process_time() - began < 5


def test_deep_json() -> None:
    assert "x" in text(b"[" * 100_000 + b'"x"' + b"]" * 100_000, "application/json")
    assert text(json.dumps({"a": {"b": ["c"]}}).encode(), "application/json") == "a\nb\nc"

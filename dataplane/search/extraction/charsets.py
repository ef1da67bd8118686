"""Distinguishes text from binary data, and decodes text in its own character encoding.

chardet detects undeclared legacy encodings. It is reliable from a few lines on, and often wrong for a word or two.
charset-normalizer and uchardet misread even long texts in Windows-1252 as similar code pages.
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterator
from contextlib import suppress
from encodings import aliases, normalize_encoding
from typing import Final

_BYTE_ORDER_MARKS: Final = (
    (codecs.BOM_UTF8, "utf-8-sig"),
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
_HEAD_BYTES: Final = 4 << 10
_SAMPLE_BYTES: Final = 32 << 10
_CONTROLS: Final = bytes([*range(7), *range(14, 26), *range(28, 32)])
"""Control characters other than white space and those that terminals and DOS leave in text."""
_PARAMETER: Final = re.compile(r"""charset\s*=\s*["']?([\w.:-]{1,40})""", re.IGNORECASE | re.ASCII)
_DECLARATION: Final = re.compile(
    rb"""(?:<meta\s[^<>]*?charset|<\?xml\s[^<>]*?encoding|-\*- coding)\s*+[=:]\s*+["']?([\w.:-]{1,40})""", re.IGNORECASE
)
_NON_ASCII: Final = re.compile(rb"[\x80-\xff]")
_PASSAGE: Final = re.compile(rb"[\x00-\x7f]{0,12}(?:[\x80-\xff]+[\x00-\x7f]{0,12})+")
_EXCERPT_BYTES: Final = 2 << 10
_WESTERN_BONUS: Final = 0.05
"""Lets Windows-1252 win close calls. A list of names from several Western languages fits none of them well."""
_CHARACTER_SETS: Final = frozenset(
    name
    for name in (*aliases.aliases.values(), "koi8_u", "cp874")
    if not name.endswith(("_codec", "rot_13", "mbcs", "ascii"))
)
"""The codecs that a charset label may select. Python also has codecs that are not character sets, such as zlib."""
_ENCODING_OVERRIDES: Final = {
    "latin_1": "cp1252",
    "iso8859_9": "cp1254",
    "iso_8859_8_i": "iso8859_8",
    "tis_620": "cp874",
    "windows_874": "cp874",
    "shift_jis": "cp932",
    "windows_31j": "cp932",
    "gb2312": "gb18030",
    "gbk": "gb18030",
    "big5": "cp950",
    "euc_kr": "cp949",
}
"""Labels that Python lacks, or that programs use for a superset of the encoding."""


def is_utf_8(data: bytes, *, whole: bool) -> bool:
    """Return whether the data is UTF-8. Unless `whole`, it may end within a character."""
    try:
        codecs.utf_8_decode(data, "strict", whole)
    except UnicodeError:
        return False
    return True


def is_text(head: bytes, content_type: str, *, expected: bool) -> bool:
    """Return whether a file's first bytes look like text. More control characters are tolerated if it is `expected`."""
    controls = len(head) - len(head.translate(None, _CONTROLS))
    if controls * 100 <= len(head) or _unicode_encoding(head, content_type):
        return True
    return is_utf_8(head, whole=False) and (expected or (b"\0" not in head and controls * 3 < len(head)))


def decode(data: bytes, content_type: str, *, whole: bool) -> tuple[str, int]:
    """Return the text and the number of undecodable characters. Unless `whole`, the data may end within a character."""
    if (encoding := _unicode_encoding(data[:_HEAD_BYTES], content_type)) is None:
        for candidate in _candidates(data, content_type):
            with suppress(UnicodeError):
                return codecs.getincrementaldecoder(candidate)().decode(data, whole), 0
        encoding = _detect(data, content_type)
    text = data.decode(encoding, "replace")
    return text, text.count("\ufffd", 0, None if whole else -1)


def _unicode_encoding(head: bytes, content_type: str) -> str | None:
    """Recognise a byte order mark, or UTF-16 and UTF-32 without one."""
    for mark, encoding in _BYTE_ORDER_MARKS:
        if head.startswith(mark):
            return encoding
    for encoding in _declared(b"", content_type):
        if encoding.endswith(("_le", "_be")):
            return encoding
    if b"\0" not in head:
        return None
    even, odd = head[::2].count(0), head[1::2].count(0)
    if max(even, odd) < max(2, 4 * min(even, odd), len(head) // 40):
        return None
    encoding = "utf-16-be" if even > odd else "utf-16-le"
    return encoding if "".join(head.decode(encoding, "ignore").split()).isprintable() else None


def _candidates(data: bytes, content_type: str) -> Iterator[str]:
    """Yield the encodings to try. Valid UTF-8 is rarely an accident, whereas labels are often wrong."""
    if data.isascii():
        yield from (each for each in _declared(b"", content_type) if each.startswith(("iso2022", "utf_7", "hz")))
        if b"\x1b$B" in data:
            yield "iso2022_jp_ext"
    yield "utf-8"
    yield from _declared_legacy(data, content_type)


def _declared_legacy(data: bytes, content_type: str) -> list[str]:
    return [each for each in _declared(data[:_HEAD_BYTES], content_type) if not each.startswith("utf")]


def _declared(head: bytes, content_type: str) -> Iterator[str]:
    for label in (*_PARAMETER.findall(content_type)[:1], *map(bytes.decode, _DECLARATION.findall(head)[:1])):
        if name := _codec(label):
            yield name


def _codec(label: str) -> str | None:
    name = normalize_encoding(label.lower().removeprefix("x-"))
    name = aliases.aliases.get(name, name)
    name = _ENCODING_OVERRIDES.get(name, name)
    return name if name in _CHARACTER_SETS else None


def _detect(data: bytes, content_type: str) -> str:
    """Return the most likely encoding of data that is valid neither in UTF-8 nor in a declared encoding."""
    from chardet import EncodingEra, detect_all  # noqa: PLC0415 - rarely needed

    first = _NON_ASCII.search(data)
    start = max(0, first.start() - 256) if first else 0
    sample = data[start : start + _SAMPLE_BYTES]
    for encoding, valid_per_error in (("utf-8", 2), *((each, 20) for each in _declared_legacy(data, content_type))):
        text = sample.decode(encoding, "replace")
        errors = text.count("\ufffd")
        if len(text) - len(text.encode("ascii", "ignore")) - errors >= valid_per_error * errors:
            return encoding
    # Much ASCII, as in a table, would outweigh the few words that tell the encodings apart.
    excerpt = b" ".join(_PASSAGE.findall(sample.translate(None, _CONTROLS)))[:_EXCERPT_BYTES]
    eras = EncodingEra.MODERN_WEB | EncodingEra.LEGACY_ISO
    # Renaming would turn ISO-8859-2 into Windows-1250, which has some of its letters in other places.
    ranked = [
        (codec, found["confidence"] + _WESTERN_BONUS * (codec == "cp1252"))
        for found in detect_all(excerpt, should_rename_legacy=False, encoding_era=eras)
        if (codec := _codec(found["encoding"] or "")) and not codec.startswith("utf")
    ]
    return max(ranked, key=lambda each: each[1])[0] if ranked else "cp1252"

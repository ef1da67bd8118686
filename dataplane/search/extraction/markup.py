"""Reads the text of HTML and XML, however malformed, in linear time.

The standard library's parsers do not fit: the XML parser stops at the first error, and the HTML parser of some
supported Python versions takes quadratic time on unclosed tags.
"""

from __future__ import annotations

import html
import re
from collections.abc import Iterator
from typing import Final, NamedTuple

# The closing bracket is optional, so that a tag without one is scanned only once.
_TOKEN: Final = re.compile(
    r"""<(?:!--|!\[CDATA\[|(?P<prefix>[/!?]?|!\[)(?P<name>[^\W\d][\w:.-]*+)(?![@+]|//)"""
    r"""(?P<attributes>(?:[^<>=]++|=\s*+"[^"]*+"|=\s*+'[^']*+'|=){0,1000})(?P<end>>?))"""
)
_ATTRIBUTE: Final = re.compile(r"""([\w:.-]++)(?:\s*+=\s*+("[^"]*+"|'[^']*+'|\S*+))?""")
_CODE_ENDS: Final = {name: re.compile(f"</{name}\\s*+>", re.IGNORECASE) for name in ("script", "style")}
_EMBEDDED_HTML: Final = re.compile(r"</[a-zA-Z]\w*+>|<(?:p|br) ?/?>|<img |&#?\w++;")
_OVERLONG_REFERENCE: Final = re.compile(r"&#(?=\d{20})")
_INLINE: Final = frozenset(
    (
        "a", "abbr", "b", "bdi", "bdo", "big", "bold", "cite", "code", "dfn", "em", "emphasis", "font", "hi", "i",
        "ins", "italic", "kbd", "mark", "nobr", "rb", "rp", "rt", "ruby", "s", "samp", "small", "span", "strike",
        "strong", "sub", "tspan", "tt", "u", "var", "wbr",
    )
)  # fmt: skip
"""Elements that can stand within a word."""
_DESCRIPTIVE_META: Final = ("description", "keywords", "author")


class _Tag(NamedTuple):
    name: str
    attributes: str
    closes: bool


def read_markup(source: str, *, is_page: bool) -> Iterator[str]:
    """Yield the text, then attribute values and ruby annotations, which would otherwise interrupt phrases.

    A page (HTML or SVG) has scripts, styles and layout attributes, which are left out. In other XML, all is data.
    """
    asides: list[str] = []
    has_space = has_closed = is_sibling = is_annotation = False
    for token in _tokens(source, is_page=is_page):
        if isinstance(token, _Tag):
            is_sibling |= has_closed and not token.closes
            has_closed |= token.closes
            has_space |= token.name not in _INLINE or (is_sibling and (not is_page or token.name in ("a", "tspan")))
            is_annotation = token.name in ("rt", "rp") and not token.closes
            if token.attributes:
                asides += _attribute_values(token, is_page=is_page)
        elif is_annotation:
            asides.append(token)
        elif token:
            text = token
            if not is_page and _EMBEDDED_HTML.search(text):  # Feeds carry HTML in CDATA or in escaped form.
                text = f" {''.join(read_markup(text, is_page=True))} "
            # Style sheets often separate adjacent inline elements, and a capital or a digit is the only sign of it.
            has_space |= text[0].isspace() or (is_sibling and (text[0].isupper() or text[0].isdigit()))
            if stripped := text.strip():
                yield f" {stripped}" if has_space else stripped
            has_space, has_closed, is_sibling = text[-1].isspace(), False, False
    yield from (f"\n{aside}" for aside in asides if aside)


def _tokens(source: str, *, is_page: bool) -> Iterator[str | _Tag]:
    """Yield tags and unescaped text. A tag or comment that is never closed counts as text."""
    position = 0
    last_comment_end = source.rfind("-->")
    unclosed: set[str] = set()
    while found := _TOKEN.search(source, position):
        if found.start() > position:
            yield _unescape(source[position : found.start()])
        position = found.end()
        if found[0] == "<![CDATA[":
            end = source.find("]]>", position)
            end = len(source) if end < 0 else end
            yield source[position:end]
            position = end + 3
        elif found[0] == "<!--" and last_comment_end >= position - 2:
            position = source.index("-->", position - 2) + 3
        elif not found["end"]:
            yield _unescape(found[0])
        elif found["prefix"] in ("", "/"):
            tag = _Tag(found["name"].lower(), found["attributes"], bool(found["prefix"]))
            yield tag
            opens_code = is_page and tag.name in _CODE_ENDS and not tag.closes and not tag.attributes.endswith("/")
            if opens_code and tag.name not in unclosed:
                if closing := _CODE_ENDS[tag.name].search(source, position):
                    position = closing.end()
                else:
                    unclosed.add(tag.name)
    yield _unescape(source[position:])


def _attribute_values(tag: _Tag, *, is_page: bool) -> list[str]:
    values = {name.lower(): value.strip("\"'") for name, value in _ATTRIBUTE.findall(tag.attributes)}
    if not is_page:
        names = [name for name in values if not name.startswith(("xml", "xsi:"))]
    elif tag.name == "meta" and values.get("name", "").lower() in _DESCRIPTIVE_META:
        names = ["content"]
    else:
        names = ["alt", "title"]
    return [_unescape(values[name]) for name in names if name in values]


def _unescape(text: str) -> str:
    """Resolve character references, except for numbers so long that `int` may refuse them."""
    return html.unescape(_OVERLONG_REFERENCE.sub("&amp;#", text)) if "&" in text else text

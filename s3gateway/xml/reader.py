"""Parses XML request bodies into simple trees, with limits on their size and depth.

The parser uses expat directly and rejects a DOCTYPE as soon as it starts, so no entity is ever declared or fetched.
Namespaces are dropped, because clients send the S3 namespace, an old one or none.
The trees of defusedxml have no positions for error messages, and no limits on depth or elements.
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterator
from typing import Final, NoReturn
from xml.parsers import expat

from s3gateway.http.errors import ERRORS, S3Error

MAX_DEPTH = 16
"""The maximum nesting depth. The deepest S3 documents, lifecycle and replication, have seven levels."""
MAX_ELEMENTS = 100_000
"""The maximum number of elements. It exceeds a CompleteMultipartUpload with 10,000 parts of five children each."""


MAX_TOKEN_BYTES = 128 * 1024
"""The maximum size of a tag with its attributes, or of a comment.

S3 documents have no long ones, and expat builds a dict of each tag's attributes.
"""
_PIECE_BYTES = 64 * 1024
_DECLARES_UTF16: Final = re.compile(
    rb"""<\?xml[^>]{1,100}?encoding\s{0,9}=\s{0,9}["'](?:utf-?16|ucs-?2|unicode)""", re.IGNORECASE
)
"""Matches a declaration of UTF-16 in a document that is not actually UTF-16."""


ROOT_ALIASES: Final = {
    "CompletedMultipartUpload": "CompleteMultipartUpload",
    "BucketLifecycleConfiguration": "LifecycleConfiguration",
    "ObjectLockLegalHold": "LegalHold",
    "ObjectLockRetention": "Retention",
}
"""The alternative root names that some SDK releases take from the type names in AWS's model. S3 accepts both."""


class Element:
    """An XML element. `text` is its direct, untrimmed character data. Element and attribute names have no namespace."""

    __slots__ = ("attributes", "children", "column", "line", "name", "text")

    def __init__(self, name: str, attributes: dict[str, str], line: int = 1, column: int = 1) -> None:
        self.name = name
        self.line = line
        self.column = column
        self.attributes = attributes
        self.text = ""
        self.children: list[Element] = []

    def child(self, name: str) -> Element | None:
        """Return the first child called `name`, or None."""
        for element in self.children:
            if element.name == name:
                return element
        return None

    def all(self, name: str) -> Iterator[Element]:
        return (element for element in self.children if element.name == name)

    def text_of(self, name: str, default: str | None = None) -> str | None:
        """Return the stripped text of the first child called `name`, or `default` if there is none."""
        element = self.child(name)
        return default if element is None else element.text.strip()

    def raw_text_of(self, name: str, default: str | None = None) -> str | None:
        """Return a child's text without stripping it, since keys may start or end with whitespace."""
        element = self.child(name)
        return default if element is None else element.text

    def malformed(self, problem: str, code: str = "MalformedXML") -> S3Error:
        """Return an error that names this element and its position. `problem` completes the sentence "<Name> ..."."""
        return _error(self.line, self.column, f"<{self.name[:100]}> {problem}", code)

    def require_name(self, name: str, code: str = "MalformedXML") -> None:
        if self.name != name:
            raise self.malformed(f"is not allowed here; expected <{name}>", code)


def _error(line: int, column: int, problem: str, code: str = "MalformedXML") -> S3Error:
    return S3Error(code, f"{ERRORS[code].message}: line {line}, column {column}: {problem}.")


class _TreeBuilder:
    __slots__ = ("count", "parser", "root", "stack", "texts")

    def __init__(self, parser: expat.XMLParserType) -> None:
        self.parser = parser
        self.root: Element | None = None
        self.stack: list[Element] = []
        self.texts: list[list[str]] = []
        self.count = 0

    def start(self, name: str, attributes: dict[str, str]) -> None:
        self.count += 1
        if self.count > MAX_ELEMENTS or len(self.stack) >= MAX_DEPTH:
            self.refuse(f"the document has more than {MAX_ELEMENTS} elements or {MAX_DEPTH} levels")
        plain = {key.rpartition("}")[2]: value for key, value in attributes.items()} if attributes else {}
        element = Element(
            name.rpartition("}")[2], plain, self.parser.CurrentLineNumber, self.parser.CurrentColumnNumber + 1
        )
        if self.stack:
            self.stack[-1].children.append(element)
        else:
            self.root = element
        self.stack.append(element)
        self.texts.append([])

    def end(self, _name: str) -> None:
        self.stack.pop().text = "".join(self.texts.pop())

    def characters(self, data: str) -> None:
        if self.texts:
            self.texts[-1].append(data)

    def refuse(self, problem: str) -> NoReturn:
        raise _error(self.parser.CurrentLineNumber, self.parser.CurrentColumnNumber + 1, problem) from None

    def refuse_declaration(self, *_arguments: object) -> NoReturn:
        self.refuse("DOCTYPE and entity declarations are not allowed")


def detect_encoding(data: bytes) -> str | None:
    """Detect the encoding from the leading bytes, or return None to use the declared encoding (UTF-8 by default).

    Some editors and .NET save documents in an encoding other than the declared one.
    """
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return "UTF-16"
    if data.startswith(b"<\0"):
        return "UTF-16LE"
    if data.startswith(b"\0<"):
        return "UTF-16BE"
    return "UTF-8" if data.startswith(codecs.BOM_UTF8) or _DECLARES_UTF16.match(data) else None


def _describe_syntax_error(error: expat.ExpatError, data: bytes, open_elements: list[Element]) -> str:
    reason = expat.errors.messages[error.code]
    if data[:100].removeprefix(codecs.BOM_UTF8).lstrip().startswith((b"{", b"[")):
        return "the document is JSON, but this request takes XML"
    if open_elements and reason in (expat.errors.XML_ERROR_TAG_MISMATCH, expat.errors.XML_ERROR_NO_ELEMENTS):
        return f"<{open_elements[-1].name[:100]}> from line {open_elements[-1].line} is not closed"
    if reason == expat.errors.XML_ERROR_INVALID_TOKEN:
        return "unexpected character; in text, write & as &amp; and < as &lt;, and save the document as UTF-8"
    return reason


def parse(data: bytes, root: str = "") -> Element:
    """Parse a document and return its root element. The caller must limit the size of `data`.

    Raises MalformedXML if the document is not well-formed, exceeds the limits on depth, elements or tag size, has a
    DOCTYPE or entity declaration, or has a root other than the given `root`.
    """
    parser = expat.ParserCreate(detect_encoding(data), "}")
    builder = _TreeBuilder(parser)
    parser.buffer_text = True
    parser.StartElementHandler = builder.start
    parser.EndElementHandler = builder.end
    parser.CharacterDataHandler = builder.characters
    parser.StartDoctypeDeclHandler = builder.refuse_declaration
    parser.EntityDeclHandler = builder.refuse_declaration
    parser.ExternalEntityRefHandler = builder.refuse_declaration
    try:
        for start in range(0, len(data), _PIECE_BYTES):
            parser.Parse(data[start : start + _PIECE_BYTES], False)
            if start - parser.CurrentByteIndex > MAX_TOKEN_BYTES:
                builder.refuse(f"a tag or comment is longer than {MAX_TOKEN_BYTES} bytes")
        parser.Parse(b"", True)
    except expat.ExpatError as error:
        builder.refuse(_describe_syntax_error(error, data, builder.stack))
    except ValueError, LookupError:
        builder.refuse("the declared encoding is not supported; use UTF-8")
    finally:
        del builder.parser  # Break the reference cycle, so that the tree is freed without garbage collection.
    if builder.root is None:
        raise S3Error("MalformedXML")
    builder.root.name = ROOT_ALIASES.get(builder.root.name, builder.root.name)
    if root:
        builder.root.require_name(root)
    return builder.root

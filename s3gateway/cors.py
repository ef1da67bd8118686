"""Parses a bucket's CORS rules and applies them to cross-origin requests.

See https://docs.aws.amazon.com/AmazonS3/latest/userguide/ManageCorsUsing.html.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Final

from dataplane.runtime.parsed_documents import cached_parser
from s3gateway.auth.presigned import is_presigned
from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request
from s3gateway.xml.reader import Element, parse
from s3gateway.xml.writer import XmlWriter

Header = tuple[bytes, bytes]

ORIGIN: Final = b"origin"
_REQUEST_METHOD: Final = b"access-control-request-method"
_REQUEST_HEADERS: Final = b"access-control-request-headers"
_METHODS: Final = frozenset(("GET", "PUT", "HEAD", "POST", "DELETE"))
MAX_RULES: Final = 100

SIGNED_ORIGIN: Final = b"x-anvil-origin="
"""The query parameter with which a presigned URL allows an origin, such as the console's, regardless of CORS rules."""
_ORIGIN_PARAMETER: Final = SIGNED_ORIGIN[:-1].decode()
_EXPOSED: Final = b"ETag, Content-Length, Content-Range, Content-Type, x-amz-version-id, x-amz-request-id"
_EXPOSED_BY_DEFAULT: Final = _EXPOSED + b", Accept-Ranges, Content-Disposition, Content-Encoding, Date, *"
"""Browsers ignore the wildcard in requests with credentials, so the common headers are also named."""
_PREFLIGHT_SECONDS: Final = b"600"
_PDF: Final = b"application/pdf"
_NOSNIFF: Final = (b"x-content-type-options", b"nosniff")
_SANDBOXED: Final = (b"content-security-policy", b"sandbox; default-src 'none'; style-src 'unsafe-inline'")


@dataclass(frozen=True, slots=True)
class CorsRule:
    origins: tuple[str, ...]
    methods: tuple[str, ...]
    headers: tuple[str, ...] = ()
    exposed: tuple[str, ...] = ()
    max_age_seconds: int | None = None
    id: str | None = None

    def allows(self, origin: str, method: str, headers: Sequence[str]) -> bool:
        return (
            method in self.methods
            and any(_matches(pattern, origin) for pattern in self.origins)
            and all(any(_matches(pattern.lower(), header) for pattern in self.headers) for header in headers)
        )


def parse_cors(root: Element) -> tuple[CorsRule, ...]:
    """Parse a `CORSConfiguration`. Raises MalformedXML, or InvalidRequest for a value that S3 does not support."""
    rules = tuple(_parse_rule(element) for element in root.all("CORSRule"))
    root.require_name("CORSConfiguration")
    if not 1 <= len(rules) <= MAX_RULES:
        raise root.malformed(f"needs 1 to {MAX_RULES} <CORSRule> elements")
    return rules


def _parse_rule(element: Element) -> CorsRule:
    def texts(name: str) -> tuple[str, ...]:
        return tuple(child.text.strip() for child in element.all(name))

    origins, methods, headers = texts("AllowedOrigin"), texts("AllowedMethod"), texts("AllowedHeader")
    exposed, age = texts("ExposeHeader"), element.text_of("MaxAgeSeconds")
    if not origins or not methods or (age is not None and not (age.isascii() and age.isdigit() and len(age) < 10)):
        raise element.malformed("needs <AllowedOrigin> and <AllowedMethod>; <MaxAgeSeconds> must be a whole number")
    for method in methods:
        if method not in _METHODS:
            raise S3Error(
                "InvalidRequest", f"Found unsupported HTTP method in CORS config. Unsupported method is {method}"
            )
    for name, values in (("AllowedOrigin", origins), ("AllowedHeader", headers)):
        for value in values:
            if value.count("*") > 1:
                raise S3Error("InvalidRequest", f'{name} "{value}" can not have more than one wildcard.')
    for value in exposed:
        if "*" in value:
            raise S3Error(
                "InvalidRequest",
                f'ExposeHeader "{value}" contains wildcard. We currently do not support wildcard for ExposeHeader.',
            )
    for value in exposed:
        if not (value.isascii() and value.isprintable()):
            raise S3Error("InvalidRequest", f'ExposeHeader "{value}" is not the name of a header.')
    return CorsRule(origins, methods, headers, exposed, None if age is None else int(age), element.text_of("ID"))


def cors_document(rules: Sequence[CorsRule]) -> bytes:
    xml = XmlWriter("CORSConfiguration")
    for rule in rules:
        xml.open("CORSRule")
        xml.optional("ID", rule.id)
        for name, values in (
            ("AllowedHeader", rule.headers),
            ("AllowedMethod", rule.methods),
            ("AllowedOrigin", rule.origins),
            ("ExposeHeader", rule.exposed),
        ):
            for value in values:
                xml.text(name, value)
        xml.optional("MaxAgeSeconds", rule.max_age_seconds)
        xml.close("CORSRule")
    return xml.document()


@cached_parser
def stored_rules(document: str) -> tuple[CorsRule, ...]:
    return parse_cors(parse(document.encode()))


def preflight_headers(request: S3Request, document: str | None) -> list[Header]:
    """Return the response headers for an OPTIONS request.

    `document` is the bucket's CORS configuration. Raises BadRequest or AccessForbidden.
    """
    origin, method = request.header(ORIGIN), request.header(_REQUEST_METHOD)
    if not origin:
        raise S3Error("BadRequest", "Insufficient information. Origin request header needed.")
    if method not in _METHODS:
        raise S3Error("BadRequest", f"Invalid Access-Control-Request-Method: {method or 'null'}")
    headers = reply_headers(request, document)
    if headers:
        return headers
    raise S3Error(
        "AccessForbidden",
        ""
        if document is None
        else "CORSResponse: This CORS request is not allowed. This is usually because the evalution of Origin, request "
        "method / Access-Control-Request-Method or Access-Control-Request-Headers are not whitelisted by the "
        "resource's CORS spec.",
        fields={
            "Method": method,
            "ResourceType": "OBJECT" if request.raw_path.strip(b"/").count(b"/") else "BUCKET",
        },
    )


def reply_headers(request: S3Request, document: str | None) -> list[Header]:
    """Return the CORS response headers, or an empty list if no rule allows the request."""
    origin = request.header(ORIGIN)
    if document is None or not origin:
        return []
    method = request.header(_REQUEST_METHOD) or request.method
    requested = [name.strip().lower() for name in (request.header(_REQUEST_HEADERS) or "").split(",") if name.strip()]
    for rule in stored_rules(document):
        if rule.allows(origin, method, requested):
            return list(_rule_headers(rule, request.headers[ORIGIN].strip(), requested))
    return []


def has_signed_origin(request: S3Request) -> bool:
    """Return whether a presigned URL names the request's origin. The signature must be verified separately."""
    return (
        SIGNED_ORIGIN in request.raw_query
        and is_presigned(request)
        and request.query.get(_ORIGIN_PARAMETER) == request.header(ORIGIN)
    )


def signed_origin_headers(request: S3Request) -> list[Header]:
    """Return the CORS headers for the origin in a presigned URL.

    A preflight is not authenticated, but the request that follows it must be.
    """
    return _origin_headers(request, _EXPOSED)


def default_origin_headers(request: S3Request, patterns: Sequence[str]) -> list[Header]:
    """Return headers that allow every method and header if the origin matches a pattern, or else an empty list."""
    origin = (request.header(ORIGIN) or "").lower()
    # A bracket belongs to an IPv6 address and does not begin a character class.
    if not origin or not any(fnmatchcase(origin, each.lower().rstrip("/").replace("[", "[[]")) for each in patterns):
        return []
    return [*_origin_headers(request, _EXPOSED_BY_DEFAULT), (b"access-control-allow-credentials", b"true")]


def _origin_headers(request: S3Request, exposed: bytes) -> list[Header]:
    headers = [(b"access-control-allow-origin", request.headers[ORIGIN].strip())]
    if request.method == "OPTIONS":
        headers += [
            (b"access-control-allow-methods", request.headers.get(_REQUEST_METHOD, b"").strip()),
            (b"access-control-allow-headers", request.headers.get(_REQUEST_HEADERS, b"").strip()),
            (b"access-control-max-age", _PREFLIGHT_SECONDS),
        ]
    return [*headers, (b"access-control-expose-headers", exposed)]


def sandbox_headers(headers: Sequence[Header]) -> list[Header]:
    """Return headers that prevent user content from running as a page when the console displays it.

    PDFs are not sandboxed, because browsers would not display them and do not run their scripts in the page.
    """
    is_pdf = any(name == b"content-type" and value.lower() == _PDF for name, value in headers)
    return [_NOSNIFF] if is_pdf else [_NOSNIFF, _SANDBOXED]


def _rule_headers(rule: CorsRule, origin: bytes, requested: Sequence[str]) -> Iterator[Header]:
    if "*" in rule.origins:
        yield b"access-control-allow-origin", b"*"
    else:
        yield b"access-control-allow-origin", origin
        yield b"access-control-allow-credentials", b"true"
    yield b"access-control-allow-methods", ", ".join(rule.methods).encode()
    if requested:
        yield b"access-control-allow-headers", ", ".join(requested).encode("latin-1", "replace")
    if rule.exposed:
        yield b"access-control-expose-headers", ", ".join(rule.exposed).encode()
    if rule.max_age_seconds is not None:
        yield b"access-control-max-age", b"%d" % rule.max_age_seconds


def _matches(pattern: str, text: str) -> bool:
    """Return whether `text` matches `pattern`, which may contain one `*` wildcard."""
    head, star, tail = pattern.partition("*")
    if not star:
        return text == pattern
    return len(text) >= len(head) + len(tail) and text.startswith(head) and text.endswith(tail)

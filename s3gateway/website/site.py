"""Handles website requests with index documents, error documents, redirects and HTML error pages.

The caller supplies the function that authorizes and reads objects.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from html import escape
from http import HTTPStatus
from typing import Final

from dataplane.runtime.parsed_documents import cached_parser
from s3gateway.http.client_address import client_scheme
from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request
from s3gateway.http.response import Headers, Response
from s3gateway.shapes.rules.website_rules import Redirect, Website, folder_redirect, route
from s3gateway.shapes.website import parse_website
from s3gateway.xml.reader import parse

KeyReader = Callable[[str], Awaitable[Response]]
"""A function that returns the response to a GET or HEAD of a key, or raises `S3Error`."""

HTML: Final = (b"content-type", b"text/html; charset=utf-8")
_REDIRECT_HEADER: Final = b"x-amz-website-redirect-location"
_NOT_FOUND: Final = ("NoSuchKey", "AccessDenied")
_CONDITIONAL_HEADERS: Final = frozenset(
    (b"range", b"if-match", b"if-none-match", b"if-modified-since", b"if-unmodified-since")
)


@cached_parser
def read_website(text: str) -> Website:
    return parse_website(parse(text.encode()))


async def serve_website(site: Website, request: S3Request, key: str, read: KeyReader) -> Response:
    """Return the page or redirect for `key`, the path without its leading slash.

    Raises `S3Error` if the read fails and no redirect or error document applies.
    """
    host = request.header(b"host") or ""
    protocol = client_scheme(request)
    redirect = route(site, key, host, protocol)
    if redirect is not None:
        return _redirect_response(redirect)
    try:
        return await _as_page(await read(site.index_key(key)))
    except S3Error as error:
        failure = error
    if failure.status < 400:
        raise failure  # 304
    if failure.code in _NOT_FOUND and key and not key.endswith("/") and await _is_folder(site, key, read):
        return _redirect_response(folder_redirect(key))
    redirect = route(site, key, host, protocol, failure.status)
    if redirect is not None:
        return _redirect_response(redirect)
    if site.error_key and failure.status < 500:
        request.headers = {name: value for name, value in request.headers.items() if name not in _CONDITIONAL_HEADERS}
        try:
            page = await _as_page(await read(site.error_key))
        except S3Error:
            raise failure from None
        page.status = failure.status
        return page
    raise failure


_PHRASES = {413: "Request Entity Too Large", 414: "Request-URI Too Long", 416: "Requested Range Not Satisfiable"}
"""The phrases that Python 3.13 has changed."""


def error_page(error: S3Error, headers: Headers, request_id: str) -> Response:
    phrase = f"{error.status} {_PHRASES.get(error.status) or HTTPStatus(error.status).phrase}"
    lines = {"Code": error.code, "Message": error.message, **error.fields, "RequestId": request_id}
    items = "".join(f"<li>{escape(name)}: {escape(value)}</li>\n" for name, value in lines.items())
    body = (
        f"<!doctype html>\n<html>\n<head><title>{phrase}</title></head>\n"
        f"<body>\n<h1>{phrase}</h1>\n<ul>\n{items}</ul>\n</body>\n</html>\n"
    )
    return Response(error.status, [*headers, HTML], body.encode("utf-8", "replace"))


async def _is_folder(site: Website, key: str, read: KeyReader) -> bool:
    try:
        found = await read(f"{key}/{site.index_suffix}")
    except S3Error:
        return False
    await found.aclose()
    return True


async def _as_page(response: Response) -> Response:
    for name, value in response.headers:
        if name == _REDIRECT_HEADER:
            await response.aclose()
            return Response(301, [(b"location", value)])
    return response


def _redirect_response(redirect: Redirect) -> Response:
    headers: Headers = [(b"location", redirect.location.encode("latin-1", "replace"))]
    return Response(redirect.status, headers)

"""A website releases the objects that it reads but does not send."""

from __future__ import annotations

from unittest.mock import AsyncMock

from s3gateway.http.request import S3Request
from s3gateway.http.response import Response
from s3gateway.website.site import read_website, serve_website

SITE = "<WebsiteConfiguration><IndexDocument><Suffix>index.html</Suffix></IndexDocument></WebsiteConfiguration>"


async def test_a_redirect_closes_the_body_of_its_object() -> None:
    body = AsyncMock()
    read = AsyncMock(return_value=Response(200, [(b"x-amz-website-redirect-location", b"/new")], body))
    page = await serve_website(read_website(SITE), S3Request("GET", b"/old", b"", {}), "old", read)
    assert (page.status, page.headers) == (301, [(b"location", b"/new")])
    body.aclose.assert_awaited_once()

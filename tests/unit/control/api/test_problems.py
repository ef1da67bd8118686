"""Every domain error has a status on the REST wire."""

from __future__ import annotations

import pytest
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.test import APIRequestFactory
from rest_framework.views import APIView

from control.api.problems import CONTENT_TYPE, slug_of, status_of
from dataplane import errors


def every_error(kind: type[errors.DomainError] = errors.DomainError) -> list[type[errors.DomainError]]:
    return [found for child in kind.__subclasses__() for found in (child, *every_error(child))]


@pytest.mark.parametrize("kind", every_error(), ids=lambda kind: kind.__name__)
def test_status_exists(kind: type[errors.DomainError]) -> None:
    assert 300 <= status_of(kind.__new__(kind)) < 600


def test_slug() -> None:
    assert slug_of("BucketNotEmpty") == "bucket-not-empty"


def test_an_oversized_body_gets_a_problem_document() -> None:
    class Echo(APIView):
        authentication_classes = permission_classes = ()

        def post(self, request: Request) -> Response:
            return Response(request.data)

    response = Echo.as_view()(APIRequestFactory().post("/api/v1/echo/", {"name": "a" * 3_000_000}))
    assert (response.status_code, response.content_type) == (413, CONTENT_TYPE)
    assert "2,621,440 bytes" in response.data["detail"]

"""URLs that the console signs are those that AWS's own SDK makes, for every name that a file can have."""

from __future__ import annotations

from urllib.parse import parse_qs, urlsplit

import pytest
from botocore.auth import S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from control.object_access.signing import SigningKey, object_path, presign
from tests.support.requests.file_names import FILE_NAMES

KEY = SigningKey("ASIATEST", "secret", "to/ken+==", "eu-west-1")


@pytest.mark.parametrize("name", FILE_NAMES)
def test_signature_is_the_sdks(name: str) -> None:
    path = object_path("photos", f"a folder/{name}")
    query = [("response-content-disposition", f"attachment; filename={name}"), ("versionId", "x y")]
    target = presign(
        KEY, "GET", path, headers={"host": "s3.test:50051"}, query=query, expires_seconds=60, now_seconds=1_700_000_000
    )
    request = AWSRequest("GET", f"http://s3.test:50051{path}", params=dict(query))
    request.context["timestamp"] = "20231114T221320Z"
    signer = S3SigV4QueryAuth(Credentials("ASIATEST", "secret", "to/ken+=="), "s3", "eu-west-1", expires=60)
    signer._modify_request_before_signing(request)
    canonical = signer.canonical_request(request)
    expected = signer.signature(signer.string_to_sign(request, canonical), request)
    assert parse_qs(urlsplit(target).query)["X-Amz-Signature"] == [expected]

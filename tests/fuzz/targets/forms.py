"""Uploads from browsers' forms: the parts of the body, and the policy that one field carries."""

from __future__ import annotations

import base64
import json

from s3gateway.auth.form import parse_form_claim
from s3gateway.auth.post_policy import parse_post_policy
from s3gateway.body.form import MAX_FIELD_BYTES, UploadForm, form_boundary
from s3gateway.http.errors import S3Error
from tests.fuzz.source import Source, cuts, finished
from tests.fuzz.target import Target
from tests.support.requests.upload_form import BOUNDARY, form_body

_FORM_ERRORS = {"MalformedPOSTRequest", "IncorrectNumberOfFilesInPostRequest", "MaxPostPreDataLengthExceededError"}


class _Pieces:
    def __init__(self, pieces: list[bytes]) -> None:
        self._pieces = [piece for piece in pieces if piece]

    async def read(self) -> bytes:
        return self._pieces.pop(0) if self._pieces else b""


async def _read(pieces: list[bytes]) -> tuple[dict[str, str], str, bytes]:
    form = UploadForm(_Pieces(pieces), BOUNDARY.encode())
    await form.open()
    file = bytearray()
    while piece := await form.read():
        file += piece
    return form.fields, form.file_name, bytes(file)


def _parsed(pieces: list[bytes]) -> tuple[dict[str, str], str, bytes] | str:
    try:
        return finished(_read(pieces))
    except S3Error as error:
        assert error.code in _FORM_ERRORS, error
        return error.code


def run_form(data: bytes) -> None:
    """`sizes of four pieces, body`: the same form however it is cut, and never a file that is not in it."""
    source = Source(data)
    sizes = source.take(4)
    wire = source.rest()
    whole = _parsed([wire])
    assert _parsed(cuts(wire, sizes)) == whole, "the pieces change what is read"
    assert _parsed([wire[at : at + 1] for at in range(len(wire))]) == whole
    if isinstance(whole, str):
        return
    fields, name, file = whole
    assert file in wire
    assert "/" not in name and "\\" not in name
    assert sum(map(len, fields.values())) <= MAX_FIELD_BYTES
    try:
        parse_form_claim(fields)
    except S3Error as error:
        assert error.code == "InvalidArgument", error


def run_post_policy(data: bytes) -> None:
    """The document itself; then as a field, where it need not be base64."""
    for text in (base64.b64encode(data).decode(), data.decode("latin-1")):
        try:
            policy = parse_post_policy(text)
        except S3Error as error:
            assert error.code == "InvalidPolicyDocument", error
            continue
        try:
            policy.check({"bucket": "b", "key": "k"}, 0.0)
        except S3Error as error:
            assert error.code == "AccessDenied", error
        else:
            assert {condition.field for condition in policy.conditions} >= {"bucket", "key"}


def run_form_type(data: bytes) -> None:
    try:
        assert form_boundary(data)
    except S3Error as error:
        assert error.code in ("PreconditionFailed", "MalformedPOSTRequest"), error


def _form_seeds() -> list[bytes]:
    fields = {"key": "${filename}", "AWSAccessKeyId": "a", "policy": "e30=", "signature": "s", "key ": "twice"}
    forms = (form_body(fields, b"meow\r\n-"), form_body({"key": "k"}, b"", after={"submit": "Go"}), form_body({}, None))
    long_name = forms[0].replace(b"cat.txt", b"c" * 15_000)  # Removing its path must not take quadratic time.
    return [bytes((9, 40, 90, 200)) + form for form in (*forms, long_name)]


def _policy_seeds() -> list[bytes]:
    conditions = [{"bucket": "b"}, ["starts-with", "$key", ""], ["eq", "$acl", "a"], ["content-length-range", 0, "9"]]
    return [
        json.dumps({"expiration": "2026-12-17T00:00:00.000Z", "conditions": conditions[:count]}).encode()
        for count in (2, 4)
    ]


TARGETS = (
    Target(
        "form",
        run_form,
        _form_seeds,
        (f"\r\n--{BOUNDARY}".encode(), b"--\r\n", b"\r\n\r\n", b"Content-Disposition: form-data; name=", b'"file"',
         b"; filename=", b"filename*=utf-8''"),
    ),
    Target(
        "form_type",
        run_form_type,
        lambda: [f"multipart/form-data; boundary={BOUNDARY}".encode(), b'multipart/form-data; boundary="a\\"b"; x*0=1'],
        (b"; boundary=", b"boundary*0=", b"boundary*=utf-8''", b'"', b"\\"),
    ),
    Target(
        "post_policy",
        run_post_policy,
        _policy_seeds,
        (b'"expiration":', b'"conditions":', b'["eq", "$', b'["starts-with", "$', b'["content-length-range", '),
    ),
)  # fmt: skip

"""The bodies of MinIO's admin API: their encryption, their JSON fields and their policies."""

from __future__ import annotations

import hashlib
from contextlib import suppress

from control.iam.minio.fields import BodyFields
from dataplane.access.minio_admin import BUILT_IN_POLICIES, effective_policy
from dataplane.contracts.minio_admin import MinioAdminError
from dataplane.crypto.sealed_body import SealAlgorithm, SealedBodyError, open_body, seal_body
from dataplane.errors import MalformedPolicy
from tests.fuzz.target import Target

_BODY = b'{"a": "2030-01-31T12:00:00+01:00", "b": ["x"], "c": {"d": null}, "d": 1, "e": true}'


def _cheap_key(secret_key: str, salt: bytes, algorithm: SealAlgorithm) -> bytes:
    """Replace Argon2id, whose cost does not depend on the input and would allow only a few inputs per second."""
    return hashlib.sha256(secret_key.encode() + salt + bytes([algorithm])).digest()


def run_sealed_body(data: bytes) -> None:
    with suppress(SealedBodyError):
        assert open_body("secret", data, derive=_cheap_key) == _BODY, "a modified body was accepted"
    assert open_body("secret", seal_body("secret", data * 3, derive=_cheap_key), derive=_cheap_key) == data * 3


def run_fields(data: bytes) -> None:
    with suppress(MinioAdminError):
        fields = BodyFields(data)
        for read in (fields.text, fields.texts, fields.flag, fields.number, fields.document, fields.timestamp):
            for name in "abcde":
                with suppress(MinioAdminError):
                    read(name)


def run_policy(data: bytes) -> None:
    with suppress(MalformedPolicy):
        assert b"\0" not in effective_policy(data.decode("latin-1")).encode()


TARGETS = (
    Target(
        "sealed_body",
        run_sealed_body,
        lambda: [seal_body("secret", _BODY, algorithm, derive=_cheap_key) for algorithm in SealAlgorithm],
    ),
    Target("admin_fields", run_fields, lambda: [_BODY], (b"\\ud800", b"\\u0000", b"0001-01-01T00", b"1e999", b"[[[[")),
    Target(
        "admin_policy",
        run_policy,
        lambda: [text.encode() for text in BUILT_IN_POLICIES.values()],
        (b"Not", b"Deny", b'"*"', b"\\ud800", b"${aws:username}", b'"Condition":{"Null":{"s3:prefix":true}},'),
    ),
)

"""What the headers of server-side encryption say, and that no odd one gets further."""

from __future__ import annotations

import base64
from datetime import UTC, datetime

import pytest

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.seals import NamedKey, key_reference
from s3gateway.http.errors import S3Error
from s3gateway.shapes.encryption import CONTEXT, SSE, check_encryption, key_arn, kms_context

BUCKET = BucketRecord(1, "files", 1, "acme", "eu-central-1", datetime(2026, 12, 17, tzinfo=UTC))


@pytest.mark.parametrize("context", [b"[" * 9000, b"\xff", b'"a"', b'{"a":["b"]}', b"null", b"{"])
def test_contexts_that_are_no_map_of_texts(context: bytes) -> None:
    with pytest.raises(S3Error) as caught:
        kms_context({CONTEXT: base64.b64encode(context)})
    assert caught.value.code == "InvalidArgument"


def test_a_context_has_one_form_that_any_database_keeps() -> None:
    one, two = (
        base64.b64encode(text) for text in (b'{"b":"\\ud800","a":"\\u0000"}', b' {"a": "\\u0000", "b": "\\ud800"}')
    )
    assert kms_context({CONTEXT: one}) == kms_context({CONTEXT: two}) == r'{"a":"\u0000","b":"\ud800"}'
    assert kms_context({}) == ""


def test_keys_are_called_by_id_name_alias_and_arn() -> None:
    arn = key_arn(BUCKET, NamedKey("1-2-3", "payroll", 1, True, "1", {}))
    assert arn == "arn:aws:kms:eu-central-1:acme:key/1-2-3"
    assert key_reference(arn, BUCKET.tenant_name) == key_reference("1-2-3", BUCKET.tenant_name) == "1-2-3"
    for name in ("payroll", "alias/payroll", "arn:aws:kms:eu-central-1:acme:alias/payroll"):
        assert key_reference(name, BUCKET.tenant_name) == "payroll"
    for foreign in ("arn:aws:kms:eu-central-1:other:key/1-2-3", "arn:", "arn:aws", "k" * 129):
        assert key_reference(foreign, BUCKET.tenant_name) is None


def test_what_nobody_will_look_at_is_refused() -> None:
    check_encryption({SSE: b"AES256", b"host": b"a"})
    for headers, code in (
        ({SSE + b"-rot13": b"yes"}, "NotImplemented"),
        ({SSE + b"-aws-kms-key-id": b"k"}, "InvalidArgument"),
        ({SSE + b"-customer-key": b"k"}, "InvalidArgument"),
    ):
        with pytest.raises(S3Error) as caught:
            check_encryption(headers)
        assert caught.value.code == code

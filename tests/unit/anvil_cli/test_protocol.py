"""Tests the request bodies and response parsing that all S3 clients share."""

from __future__ import annotations

import pytest

from anvil.s3 import protocol
from anvil.s3.errors import MalformedResponse
from control.object_access.client import BucketClient, GatewayError
from control.object_access.signing import SigningKey
from control.store_access import StoreAccess, StoreResponse

ERROR = b"<Error><Code>SlowDown</Code><Message>Wait.</Message></Error>"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16", "utf-16-be"])
@pytest.mark.parametrize("entity", ['e "many"', 'e SYSTEM "absent"', '% e "many"'])
def test_entities_are_rejected(encoding: str, entity: str) -> None:
    with pytest.raises(MalformedResponse, match="declares an entity"):
        protocol.read_document(f"<!DOCTYPE a [<!ENTITY {entity}>]><a>&e;</a>".encode(encoding))


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"<!DOCTYPE html><html><br></html>",
        b'<?xml version="1.0" encoding="unknown"?><a/>',
        b"<a><Contents><Size>large</Size></Contents></a>",
        b"<a><Contents><LastModified>today</LastModified></Contents></a>",
    ],
)
def test_a_malformed_body_is_reported_and_does_not_hide_an_error_status(body: bytes) -> None:
    with pytest.raises(MalformedResponse, match="check its URL"):
        protocol.read_objects(body)
    assert protocol.read_error(502, body) == (502, "", "", "", "")


@pytest.mark.parametrize("namespace", ["", ' xmlns="http://s3.amazonaws.com/doc/2006-03-01/"', " xmlns='urn:other'"])
@pytest.mark.parametrize(("encoding", "key"), [("url", "a b+"), ("", "a+b%2B")])
def test_keys_are_decoded_only_if_the_store_encoded_them(namespace: str, encoding: str, key: str) -> None:
    page = protocol.read_versions(
        f"<ListVersionsResult{namespace}><EncodingType>{encoding}</EncodingType><NextKeyMarker>a+b%2B</NextKeyMarker>"
        "<DeleteMarker><Key><![CDATA[a+b%2B]]></Key></DeleteMarker>"
        "<CommonPrefixes><Prefix>a+b%2B/</Prefix></CommonPrefixes></ListVersionsResult>".encode()
    )
    assert [(version.key, version.is_marker) for version in page.versions] == [(key, True)]
    assert (page.folders, page.next_key) == ((f"{key}/",), key)


def test_special_characters_survive_a_round_trip() -> None:
    tags = {"<a>&amp;": " \r\n\tü]]>", "empty": ""}
    assert protocol.read_tags(protocol.tagging_body(tags.items())) == tags


@pytest.mark.parametrize("prolog", [b"", b' \n<?xml version="1.0"?>\n  ', b"\xef\xbb\xbf<!-- comment -->"])
def test_an_error_inside_a_200_response_is_recognized(prolog: bytes) -> None:
    assert protocol.is_error_document(prolog + ERROR)
    assert protocol.read_error(200, prolog + ERROR)[:3] == (503, "SlowDown", "Wait.")
    assert not protocol.is_error_document(prolog + b"<DeleteResult>" + ERROR + b"</DeleteResult>")


def test_the_console_reports_a_copy_that_fails_late_but_reads_an_object_that_looks_like_an_error() -> None:
    access = StoreAccess("region", "", 0, lambda request: StoreResponse(200, body=ERROR))
    objects = BucketClient("bucket", SigningKey("key", "secret", "token", "region"), access)
    assert objects.request("GET", "key").body == ERROR
    with pytest.raises(GatewayError, match="Wait"):
        objects.request("PUT", "key", headers={"x-amz-copy-source": "/bucket/key"})

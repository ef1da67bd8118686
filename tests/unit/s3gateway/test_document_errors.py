"""Errors in XML and JSON documents name their position and cause."""

from __future__ import annotations

import pytest

from dataplane.access.policy.identity import parse_identity_policy, parse_trust_policy
from dataplane.access.policy.parse import parse_policy
from dataplane.errors import MalformedPolicy
from s3gateway.cors import parse_cors
from s3gateway.http.errors import S3Error
from s3gateway.xml.reader import parse


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("<A>\r\n <B>\r\n</A>", "line 3, column 3: <B> from line 2 is not closed"),
        ("<A>\nü & b</A>", "line 2, column 4: unexpected character; in text, write & as &amp;"),
        ('{"CORSRules": []}', "line 1, column 1: the document is JSON"),
        ("\n<Cors/>", "line 2, column 1: <Cors> is not allowed here; expected <CORSConfiguration>"),
        (
            "<CORSConfiguration>\n  <CORSRule/></CORSConfiguration>",
            "line 2, column 3: <CORSRule> needs <AllowedOrigin>",
        ),
    ],
)
def test_xml(text: str, expected: str) -> None:
    with pytest.raises(S3Error, match=f"^MalformedXML: The XML you provided .*: {expected}"):
        parse_cors(parse(text.encode()))


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ('{\r\n "Id": "a",\r\n}', "line 2, column 11: .*comma"),
        ("{\n // note\n}", "line 2, column 2: JSON does not allow comments"),
        ("{“Id”: 1}", "line 1, column 2: use straight double quotes"),
        ('{\n\u00a0"Id": 1}', "line 2, column 1: remove the invisible character U.00A0"),
        ('{"Statement": [', "line 1, column 16: the document ends too early"),
    ],
)
def test_policies(text: str, expected: str) -> None:
    for parser in (parse_identity_policy, parse_trust_policy, lambda text: parse_policy(text, "photos")):
        with pytest.raises(MalformedPolicy, match=expected):
            parser(text)

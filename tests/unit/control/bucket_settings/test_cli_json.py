"""Tests the conversion of AWS CLI JSON into the XML documents of the settings tabs."""

from __future__ import annotations

import pytest

from control.bucket_settings.cli_json import json_to_xml, unwrap
from control.bucket_settings.elements import UnreadableDocument, read_xml
from control.bucket_settings.tabs import TABS

ANY_TEXT = " a <b>&amp; \U0001f600 "


@pytest.mark.parametrize(
    ("name", "text", "path"),
    [
        ("versioning", '{"Status": "@"}', "Status"),
        ("lifecycle", '{"Rules": [{"Status": "Enabled", "Filter": {"Prefix": "@"}}]}', "Rule/Filter/Prefix"),
        ("cors", '[{"AllowedMethods": ["GET"], "AllowedOrigins": ["@"]}]', "CORSRule/AllowedOrigin"),
        ("object-lock", '{"Rule": {"DefaultRetention": {"Mode": "@"}}}', "Rule/DefaultRetention/Mode"),
        ("events", '{"TopicConfigurations": [{"TopicArn": "@", "Events": []}]}', "TopicConfiguration/Topic"),
        ("encryption", '{"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "@"}}]}', "Rule/*/*"),
        ("website", '{"IndexDocument": {"Suffix": "@"}}', "IndexDocument/Suffix"),
        ("logging", '{"LoggingEnabled": {"TargetBucket": "b", "TargetPrefix": "@"}}', "LoggingEnabled/TargetPrefix"),
        ("replication", '{"Role": "@", "Rules": []}', "Role"),
    ],
)
def test_every_xml_tab_accepts_pasted_json(name: str, text: str, path: str) -> None:
    pasted = f"\ufeff '{text.replace('@', ANY_TEXT)}'\r\n"
    root = read_xml(json_to_xml(TABS[name].operation, unwrap(pasted)))
    assert (root.tag, root.findtext(path)) == (read_xml(TABS[name].empty).tag, ANY_TEXT)


@pytest.mark.parametrize(
    ("members", "message"),
    [
        ('"Filter": {"prefix": "tmp/"}', r'Rules\[0\].Filter: "prefix", must be one of: Prefix'),
        ('"Filter": {"Prefix": "tmp/"}, "Filter": {}', "appears twice"),
        ('"Filter": {"Prefix": null}', "Invalid type"),
        ('"Expiration": {"Date": "soon"}', "Expiration.Date"),
        ('\n"ID" "a"', "line 2, column 6"),
        ('"ID": "\\ud800"', "invalid character"),
        pytest.param('"ID": ' + "[" * 100_000, "cannot be converted", id="deep nesting"),
    ],
)
def test_mistakes_are_reported_instead_of_dropped(members: str, message: str) -> None:
    with pytest.raises(UnreadableDocument, match=message):
        json_to_xml(TABS["lifecycle"].operation, f'{{"Rules": [{{"Status": "Enabled", {members}}}]}}')

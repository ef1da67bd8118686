"""The Iceberg tables of a bucket in the console."""

from __future__ import annotations

from datetime import datetime
from typing import Any
from zoneinfo import ZoneInfo

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver

from tests.browser.test_console import admin_url, await_text, broken_rules
from tests.browser.test_undo import ZONE, use_zone
from tests.support.iceberg import SCHEMA, TABLES, Catalog, append
from tests.support.node_process import RunningNode
from tests.support.s3_node import App

pytestmark = pytest.mark.long

NAME = "orders <b>+ü"
TAGS = {"type": "list", "element-id": 3, "element": "string", "element-required": False}
RULES = (
    ("everything", "", "Enabled", {"Days": 30}),
    ("elsewhere", "logs/", "Enabled", {"Days": 30}),
    ("paused", "tables/", "Disabled", {"Days": 30}),
    ("markers", "tables/", "Enabled", {"ExpiredObjectDeleteMarker": True}),
)


def test_a_table_is_shown_with_the_rules_that_endanger_it(
    console: WebDriver, node: RunningNode, s3: Any, bucket: str
) -> None:
    catalog = Catalog(App(node.url, node.region, node.access_key, node.secret_key), bucket)
    fields = [*SCHEMA["fields"], {"id": 2, "name": "tags", "type": TAGS, "required": True}]
    table = catalog.create(NAME, schema=SCHEMA | {"fields": fields})
    for _ in range(2):
        table = catalog.call("POST", f"{TABLES}/{NAME}", append(table))
    rules = [
        {"ID": name, "Filter": {"Prefix": prefix}, "Status": status, "Expiration": expiration}
        for name, prefix, status, expiration in RULES
    ]
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": rules})

    written = datetime.fromtimestamp(table["metadata"]["snapshots"][0]["timestamp-ms"] // 1000, ZoneInfo(ZONE))
    use_zone(console)
    console.get(admin_url(console, f"control/bucket/objects/{bucket}/"))
    for link, expected in (
        ("Tables", ("Connect a client", f'"warehouse": "{bucket}"')),
        (
            f"sales.{NAME}",
            (
                "(3)\nOld versions",
                "Snapshots (2)",
                f"{written:%Y-%m-%d %H:%M:%S %Z}",
                "list<string>, required",
                "2,000",
                str(table["metadata"]["current-snapshot-id"]),
            ),
        ),
        ("Edit the rules", ("Delete rule", f"sales.{NAME}")),
    ):
        console.find_element(By.LINK_TEXT, link).click()
        await_text(console, expected[0])
        text = console.find_element(By.TAG_NAME, "body").text
        assert [each for each in expected if each not in text] == []
        assert [name for name, *_ in RULES if f"“{name}” can delete" in text] == ["everything"]
        assert not broken_rules(console)

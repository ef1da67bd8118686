"""No drive holds content in plain text, and the content survives a new server key and an export."""

from __future__ import annotations

import secrets
from pathlib import Path

import pytest

pytest.importorskip("apsw")

from anvil.client import Client
from tests.support.crashes.drive_node import drive_node
from tests.support.drive_search import found_on_drives
from tests.support.marked_content import BUCKET, MARKS, check_marked_content, store_marked_content
from tests.support.metadata import rows
from tests.support.text_search import wait_for_index
from tests.support.waiting import wait_until
from tests.upgrade.checkout import software_or_skip

VERSION_0_4 = "c30795955172c94f69522d6409ba1ea8a9004c5b"
KEY_IDS = " UNION ALL ".join(
    f"SELECT encryption_key_id FROM {table}" for table in ("text_index", "personaldb_group", "vector_index")
)
PLAIN_ROWS = """
    SELECT FROM index_document WHERE body LIKE '%% %%' OR words::text LIKE '%%x4711%%'
    UNION ALL SELECT FROM index_passage WHERE body LIKE '%% %%' OR words::text LIKE '%%x4711%%'
    UNION ALL SELECT FROM personaldb_entry WHERE position('x4711' IN payload) > 0
    UNION ALL SELECT FROM vector_item WHERE hidden::text LIKE '%%x4711%%'
    """


def test_no_drive_holds_content_in_plain_text(tmp_path: Path) -> None:
    (temporary := tmp_path / ("t" * 60)).mkdir(mode=0o1777)  # The node must place its sockets elsewhere.
    with drive_node(tmp_path, 4, {"TMPDIR": str(temporary)}) as node:
        node.start()
        store_marked_content(node.app, tmp_path / "laptop")
        with Client(node.url, node.app.access_key, node.app.secret_key) as client:
            client.bucket(BUCKET).append("log", MARKS["stream"].encode())
        check_marked_content(node.app, tmp_path / "phone")
        mirrors = node.wait_mirrored(2)
        node.stop()
        assert found_on_drives(mirrors[:1], ["large.txt"]), "the search sees what the database holds"
        assert found_on_drives([*node.paths, temporary], MARKS.values()) == set()
        node.command("export", *map(str, node.paths), str(tmp_path / "export"))
        assert found_on_drives([tmp_path / "export"], MARKS.values()) >= {MARKS["entry"], MARKS["vector"]}


@pytest.mark.long
@pytest.mark.timeout(900)
def test_released_content_is_encrypted_and_follows_a_new_server_key(tmp_path: Path) -> None:
    released, old_key = software_or_skip(VERSION_0_4), secrets.token_hex(32)
    with drive_node(tmp_path, 1, {"ANVIL_SECRET_ENCRYPTION_KEY": old_key}) as node:
        node.start(software=released)
        store_marked_content(node.app, tmp_path / "laptop")
        check_marked_content(node.app, tmp_path / "before")
        assert len(rows(node.databases.regional_url, PLAIN_ROWS)) > 5
        node.stop()

        node.start()
        check_marked_content(node.app, tmp_path / "meanwhile")
        wait_until(lambda: not rows(node.databases.regional_url, PLAIN_ROWS), "all content is encrypted")
        node.stop()
        refused = node.launch(software=released)
        assert refused.process.wait(120) == 1
        assert "Install Anvil 0.5.0 or later" in refused.log_text()

        new_key = {"ANVIL_SECRET_ENCRYPTION_KEY": secrets.token_hex(32), "ANVIL_SECRET_ENCRYPTION_KEY_ID": "new"}
        node.start(**new_key, ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS=f"primary:{old_key}")
        wait_until(lambda: rows(node.databases.regional_url, KEY_IDS) == [("new",)] * 3, "the keys are rewrapped")
        wait_for_index(node.app, BUCKET)
        check_marked_content(node.app, tmp_path / "after")

"""A text index of the last release without passages answers after the upgrade, and is rebuilt in the background."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import psycopg
import pytest

from anvil_durability.databases.postgres import REGIONAL_DATABASE, running_socket_dir, socket_url
from dataplane.search.indexer.index_documents import LEASE
from tests.support.node_process import RunningNode, running_node
from tests.support.s3_node import App
from tests.support.text_search import keys, make_index
from tests.support.waiting import wait_until
from tests.upgrade.checkout import only_for_release, software_or_skip

WITHOUT_PASSAGES = "5d7618d7"
pytestmark = [pytest.mark.long, pytest.mark.timeout(900), only_for_release(WITHOUT_PASSAGES)]

BUCKET = "documents"
TEXTS = {
    "book.txt": f"A walrus opens. {' '.join(f'w{number}' for number in range(17_000))} The closing remark.",
    "budget.txt": "The walrus has paid two invoices for a résumé.",
    "draft.txt": "A walrus.",
}
HOLD_LEASE = """
    INSERT INTO lease (name, holder, token, expires) VALUES (%s, 'another node', 1, now() + interval '1 hour')
    """
END_LEASE = "UPDATE lease SET expires = now() WHERE name = %s"


def app_of(node: RunningNode) -> App:
    return App(node.url, node.region, node.access_key, node.secret_key)


def search(app: App, **query: Any) -> dict[str, Any]:
    reply = app.raw("POST", f"/{BUCKET}", "search", body=json.dumps(query).encode())
    assert reply.status == 200, reply.body
    page: dict[str, Any] = json.loads(reply.body)
    return page


def change_lease(node: RunningNode, statement: str) -> None:
    sockets = running_socket_dir(node.storage[0] / "postgres")
    assert sockets is not None
    with psycopg.connect(socket_url(sockets, REGIONAL_DATABASE)) as connection:
        assert connection.execute(statement, [LEASE]).rowcount == 1


def test_a_released_index_answers_until_it_is_rebuilt(tmp_path: Path) -> None:
    released = software_or_skip(WITHOUT_PASSAGES)
    with running_node(tmp_path, workers=1, software=released) as node:
        app = app_of(node)
        s3 = app.s3()
        s3.create_bucket(Bucket=BUCKET)
        for key, text in TEXTS.items():
            s3.put_object(Bucket=BUCKET, Key=key, Body=text.encode())
        make_index(app, BUCKET, fields={"size": "number"})
        assert keys(app, BUCKET, '"closing remark"') == set()
        before = search(app, text="résumé")["hits"]
        first = search(app, text="walrus", limit=1)
        # The rebuild waits while another node holds the indexer's lease.
        change_lease(node, HOLD_LEASE)

    with running_node(tmp_path, workers=1) as node:
        app = app_of(node)
        page = search(app, text="résumé")
        assert page["hits"] == before != []
        assert page["incomplete"] and [notice["code"] for notice in page["notices"]] == ["outdated-index"]
        rest = search(app, text="walrus", token=first["next_token"])
        assert sorted(hit["key"] for hit in first["hits"] + rest["hits"]) == [*TEXTS]
        app.s3().delete_object(Bucket=BUCKET, Key="draft.txt")
        app.s3().put_object(Bucket=BUCKET, Key="new.txt", Body=b"Another walrus.")
        change_lease(node, END_LEASE)

        def is_rebuilt() -> bool:
            page = search(app, text="résumé")
            assert page["hits"] == before
            return not page["incomplete"]

        wait_until(is_rebuilt, "the index is rebuilt")
        [hit] = search(app, text='"closing remark"')["hits"]
        assert hit["snippet"].endswith("The closing remark.")
        assert keys(app, BUCKET, "budget invoice resume") == {"budget.txt"}
        assert keys(app, BUCKET, "walrus") == {"book.txt", "budget.txt", "new.txt"}
        assert [hit["key"] for hit in search(app, order_by="size")["hits"]] == ["new.txt", "budget.txt", "book.txt"]

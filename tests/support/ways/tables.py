"""The access paths through the Iceberg catalog."""

from __future__ import annotations

import json
import uuid
from typing import Any, Final

from dataplane.metadata.tasks.kinds import TaskKind
from tests.support.iceberg import TABLES, Catalog, path_of, set_properties, staged_commit
from tests.support.s3_node import Reply
from tests.support.ways.way import SECRET, Effect, Way, WriteTarget, shown


def _a_table(place: WriteTarget) -> None:
    table_uuid, catalog = str(uuid.uuid4()), Catalog(place.scene.owner.app, place.bucket)
    place.notes["prefix"] = f"{place.folder}{table_uuid}/"
    commit = staged_commit(table_uuid, f"s3://{place.bucket}/{place.notes['prefix']}")
    commit["updates"] += set_properties({"word": SECRET})["updates"]
    catalog.send("POST", "namespaces", {"namespace": ["sales"]})
    place.notes["table"] = json.loads(catalog.send("POST", f"{TABLES}/{place.slug}", commit).body)


def _as_actor(place: WriteTarget, method: str, suffix: str = "", body: Any = None) -> Reply:
    return Catalog(place.scene.actor.app, place.bucket).send(method, f"{TABLES}/{place.slug}{suffix}", body)


def _get_credentials(place: WriteTarget) -> None:
    reply = _as_actor(place, "GET", "/credentials")
    if reply.status == 200:
        place.notes["vended"] = Catalog.vended(json.loads(reply.body))


def _read_with_credentials(place: WriteTarget) -> bytes:
    app = place.notes.get("vended")
    return shown(app.raw("GET", path_of(place.notes["table"]["metadata-location"]))) if app else b""


def _purge_is_settled(place: WriteTarget) -> bool:
    tasks = place.scene.administrator.request("GET", f"tasks/?kind={TaskKind.PURGE_TABLE}")["results"]
    return all(task["last_error"] for task in tasks if task["payload"]["prefix"] == place.notes["prefix"])


TABLE_WAYS: Final = (
    Way("table load", Effect.READ, (), lambda place: shown(_as_actor(place, "GET")), _a_table),
    Way(
        "table commit",
        Effect.CREATE,
        (),
        lambda place: _as_actor(place, "POST", body=set_properties({"a": "b"})),
        _a_table,
    ),
    Way("table credentials", Effect.READ, (), _read_with_credentials, _a_table, order=_get_credentials),
    Way(
        "table purge",
        Effect.DELETE,
        ("task PurgeTable",),
        lambda place: _as_actor(place, "DELETE", "?purgeRequested=true"),
        _a_table,
        settled=_purge_is_settled,
    ),
)

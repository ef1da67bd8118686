"""Measures bulk import, permission checks and lookups with a million relationships.

    python -m benchmarks.relation_cost [--relationships 1000000] [--calls 1000]

The data consists of nested groups, and of documents in nested folders. Latency is measured with one call at a time. CPU
time covers all of the node's processes, including PostgreSQL.
"""

from __future__ import annotations

import argparse
import random
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Final

import authzed.api.v1 as authzed
from authzed.api.v1.permission_service_pb2 import ImportBulkRelationshipsRequest

from benchmarks.idle_cost import use_by_role
from benchmarks.watch_cost import percentile
from tests.support.node_process import RunningNode, running_node

SCHEMA: Final = """
definition user {}
definition group { relation member: user | group#member }
definition folder {
    relation parent: folder
    relation reader: user | group#member
    permission view = reader + parent->view
}
definition document {
    relation parent: folder
    relation reader: user | group#member
    relation banned: user
    permission view = reader + parent->view - banned
}
"""
AT_ONCE: Final = 1_000
LEVELS: Final = 5
"""The number of folder levels that a check of an inherited permission traverses."""


class Store:
    """A synthetic data set whose relationships are computed from numeric object IDs."""

    def __init__(self, relationships: int) -> None:
        self.groups = max(10, relationships // 50)
        self.folders = max(10_000, relationships // 20)
        self.users = relationships // 20
        self.documents = relationships * 34 // 100

    def all(self) -> Iterator[tuple[str, int, str, str, int, str]]:
        for group in range(self.groups):
            if group:
                yield "group", group // 5, "member", "group", group, "member"
            for place in range(10):
                yield "group", group, "member", "user", self.member(group, place), ""
        for folder in range(self.folders):
            if folder:
                yield "folder", folder, "parent", "folder", folder // 8, ""
            yield "folder", folder, "reader", "group", self.reading_group(folder), "member"
        for document in range(self.documents):
            yield "document", document, "parent", "folder", document % self.folders, ""
            yield "document", document, "reader", "user", self.reader(document), ""

    def member(self, group: int, place: int) -> int:
        return (group * 10 + place) * 7 % self.users

    def reading_group(self, folder: int) -> int:
        """Return the group that may read a folder. Top folders get leaf groups, so few users have broad access."""
        return (self.groups - 1 - folder) % self.groups

    def reader(self, document: int) -> int:
        return document * 13 % self.users


def reference(kind: str, number: int) -> authzed.ObjectReference:
    return authzed.ObjectReference(object_type=kind, object_id=str(number))


def load(client: Any, store: Store) -> int:
    def requests() -> Iterator[ImportBulkRelationshipsRequest]:
        some = []
        for kind, number, relation, of_kind, of_number, of_relation in store.all():
            subject = authzed.SubjectReference(object=reference(of_kind, of_number), optional_relation=of_relation)
            some.append(authzed.Relationship(resource=reference(kind, number), relation=relation, subject=subject))
            if len(some) == AT_ONCE:
                yield ImportBulkRelationshipsRequest(relationships=some)
                some = []
        yield ImportBulkRelationshipsRequest(relationships=some)

    return int(client.ImportBulkRelationships(requests()).num_loaded)


def questions(client: Any, store: Store, chance: random.Random) -> dict[str, Callable[[], object]]:
    """Return functions that each send a random query. Half of the checks name a user who is known to have access."""

    def check(document: int, permission: str, user: int) -> None:
        client.CheckPermission(
            authzed.CheckPermissionRequest(
                resource=reference("document", document),
                permission=permission,
                subject=authzed.SubjectReference(object=reference("user", user)),
            )
        )

    def someone(known: int) -> int:
        return known if chance.random() < 0.5 else chance.randrange(store.users)

    def direct() -> None:
        document = chance.randrange(store.documents)
        check(document, "reader", someone(store.reader(document)))

    def computed() -> None:
        top = chance.randrange(1, 8)
        folder = top
        for _ in range(LEVELS - 1):
            folder = folder * 8 + chance.randrange(8)
        folder %= store.folders
        check(folder, "view", someone(store.member(store.reading_group(top), chance.randrange(10))))

    def resources() -> None:
        user = authzed.SubjectReference(object=reference("user", chance.randrange(store.users)))
        request = authzed.LookupResourcesRequest(
            resource_object_type="document", permission="view", subject=user, optional_limit=AT_ONCE
        )
        list(client.LookupResources(request))

    def subjects() -> None:
        document = reference("document", chance.randrange(store.documents))
        request = authzed.LookupSubjectsRequest(resource=document, permission="view", subject_object_type="user")
        list(client.LookupSubjects(request))

    return {
        "check, direct": direct,
        f"check, {LEVELS} folders up": computed,
        "documents of a user": resources,
        "users of a document": subjects,
    }


def cpu_seconds(node: RunningNode) -> float:
    return sum(use.cpu_seconds for use in use_by_role(node.pid).values())


def measure(node: RunningNode, relationships: int, calls: int) -> None:
    client = authzed.InsecureClient(f"127.0.0.1:{node.port}", f"{node.access_key}:{node.secret_key}")
    client.WriteSchema(authzed.WriteSchemaRequest(schema=SCHEMA))
    store = Store(relationships)
    began, used = time.monotonic(), cpu_seconds(node)
    loaded = load(client, store)
    took, used = time.monotonic() - began, cpu_seconds(node) - used
    print(f"{loaded:,} relationships in {took:.0f} s, {used / loaded * 1e6:.0f} us CPU each", flush=True)
    print("| | p50 | p99 | CPU |\n|---|--:|--:|--:|")
    for name, ask in questions(client, store, random.Random(1)).items():
        count = calls if name.startswith("check") else max(1, calls // 10)
        for _ in range(10):
            ask()
        times, used = [], cpu_seconds(node)
        for _ in range(count):
            began = time.perf_counter()
            ask()
            times.append(time.perf_counter() - began)
        used = cpu_seconds(node) - used
        shown = (percentile(times, 50), percentile(times, 99), used / count)
        print(f"| {name} | " + " | ".join(f"{each * 1000:.1f} ms" for each in shown) + " |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--relationships", type=int, default=1_000_000)
    parser.add_argument("--calls", type=int, default=1_000, help="checks of each kind; of look-ups a tenth")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="anvil-relations-") as directory:
        Path(directory).chmod(0o755)
        with running_node(Path(directory), workers=1) as node:
            measure(node, arguments.relationships, arguments.calls)


if __name__ == "__main__":
    main()

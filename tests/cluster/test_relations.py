"""Relationships on two nodes: what one writes holds for requests to the other, at once."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import authzed.api.v1 as authzed
import grpc
import pytest

from dataplane.native.authz_messages import relationship_message
from dataplane.relations.relationship import parse_relationship
from tests.support.cluster.cluster import TENANT, Cluster, running_cluster
from tests.support.cluster.member import Member

pytestmark = [pytest.mark.long, pytest.mark.slow]

NODES = 2
ROUNDS = 5
HAS, HAS_NOT = (
    authzed.CheckPermissionResponse.PERMISSIONSHIP_HAS_PERMISSION,
    authzed.CheckPermissionResponse.PERMISSIONSHIP_NO_PERMISSION,
)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("cluster"), nodes=NODES, migrated=True, isolated=False) as cluster:
        one = cluster.members[0]
        one.app.s3().create_bucket(Bucket="photos")
        one.app.s3().put_object(Bucket="photos", Key="2026/sea", Body=b"sea")
        one.anvil("buckets_set_relations", "--bucket", "photos", "--allow", "true")
        yield cluster


def client_of(member: Member) -> Any:
    """SpiceDB's own, unmodified."""
    access = member.access
    return authzed.InsecureClient(
        member.url.removeprefix("http://"), f"{access['client_id']}:{access['client_secret']}"
    )


def write(client: Any, text: str, *, there: bool) -> Any:
    operation = authzed.RelationshipUpdate.Operation.Value(f"OPERATION_{'TOUCH' if there else 'DELETE'}")
    update = authzed.RelationshipUpdate(
        operation=operation, relationship=relationship_message(parse_relationship(text))
    )
    return client.WriteRelationships(authzed.WriteRelationshipsRequest(updates=[update])).written_at


def check(client: Any, folder: str, user: str, **consistency: Any) -> Any:
    request = authzed.CheckPermissionRequest(
        resource=authzed.ObjectReference(object_type="folder", object_id=folder),
        permission="read",
        subject=authzed.SubjectReference(object=authzed.ObjectReference(object_type="user", object_id=user)),
        consistency=authzed.Consistency(**consistency),
    )
    return client.CheckPermission(request).permissionship


def test_every_node_refuses_a_user_who_left_the_group(cluster: Cluster) -> None:
    """From the next request on: nothing waits for a cache to forget."""
    one = cluster.members[0]
    issued = one.anvil("apps_create", "--tenant-name", TENANT, "--app-name", "ann")
    client = client_of(one)
    write(client, "folder:photos/2026#reader@group:family#member", there=True)
    anns = [member.app_of(issued) for member in cluster.members]
    for _ in range(ROUNDS):
        write(client, "group:family#member@user:ann", there=True)
        assert [ann.raw("GET", "/photos/2026/sea").body for ann in anns] == [b"sea"] * NODES
        write(client, "group:family#member@user:ann", there=False)
        assert [ann.raw("GET", "/photos/2026/sea").status for ann in anns] == [403] * NODES
        assert [ann.raw("GET", "/photos", "prefix=2026/").status for ann in anns] == [403] * NODES


def test_a_node_knows_what_another_has_acknowledged(cluster: Cluster) -> None:
    """By either kind of consistency, in each direction, however little time lies between."""
    one, two = map(client_of, cluster.members)
    for number in range(20):
        writer, reader = (one, two) if number % 2 else (two, one)
        text = f"folder:f{number}#reader@user:bob"
        token = write(writer, text, there=True)
        assert check(reader, f"f{number}", "bob", at_least_as_fresh=token) == HAS
        write(writer, text, there=False)
        assert check(reader, f"f{number}", "bob", fully_consistent=True) == HAS_NOT
    with pytest.raises(grpc.RpcError, match="at_exact_snapshot") as refused:
        check(one, "f1", "bob", at_exact_snapshot=token)
    assert refused.value.code() is grpc.StatusCode.FAILED_PRECONDITION


def test_a_watch_goes_on_at_another_node(cluster: Cluster) -> None:
    one, two = map(client_of, cluster.members)
    token = write(one, "folder:w1#reader@user:bob", there=True)
    for number, (writer, watcher) in enumerate(((one, two), (two, one)), 2):
        write(writer, f"folder:w{number}#reader@user:bob", there=True)
        reply = next(iter(watcher.Watch(authzed.WatchRequest(optional_start_cursor=token))))
        assert [each.relationship.resource.object_id for each in reply.updates] == [f"w{number}"]
        token = reply.changes_through

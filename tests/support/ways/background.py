"""The access paths to an object through background work that a caller requests."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any, Final

from dataplane.access.exemptions import ExemptWork
from dataplane.metadata.tasks.kinds import TaskKind
from tests.support.bucket_logs import log_into
from tests.support.waiting import wait_until
from tests.support.ways.scene import OPEN
from tests.support.ways.way import CHANGESET, SECRET, Effect, Way, WriteTarget, a_group, an_object, owner_sees

_PROJECTIONS: Final = "personaldb-projections"


# Replication


def replication_rule(prefix: str, destination: str) -> bytes:
    rule = (
        f"<Status>Enabled</Status><Priority>1</Priority><Filter><Prefix>{prefix}</Prefix></Filter>"
        "<DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication>"
        f"<Destination><Bucket>{destination}</Bucket></Destination>"
    )
    return f"<ReplicationConfiguration><Role></Role><Rule>{rule}</Rule></ReplicationConfiguration>".encode()


def _replicate_into(place: WriteTarget) -> None:
    source = place.notes["source"] = place.scene.auxiliary_bucket()
    rule = replication_rule(place.folder, f"arn:aws:s3:::{place.bucket}")
    reply = place.scene.actor.app.raw("PUT", f"/{source}", "replication", body=rule)
    assert reply.status == (403 if place.scene.is_foreign else 200), reply.body


def _at_source(place: WriteTarget, method: str, query: str = "", **more: Any) -> Any:
    return place.scene.employer.app.raw(method, f"/{place.notes['source']}/{place.key}", query, **more)


def _write_source(place: WriteTarget) -> None:
    _at_source(place, "PUT", headers=place.acl, body=b"new")


def _source_is_settled(place: WriteTarget) -> bool:
    return bool(_at_source(place, "HEAD").headers.get("x-amz-replication-status") != "PENDING")


def _a_replica(place: WriteTarget) -> None:
    _replicate_into(place)
    _at_source(place, "PUT", body=b"new")
    wait_until(lambda: _source_is_settled(place), "the first version is replicated")
    place.notes["has replica"] = bool(place.versions())


def _delete_source(place: WriteTarget) -> None:
    _at_source(place, "DELETE")


def _marker_is_settled(place: WriteTarget) -> bool:
    return _has_marker(place) or _job_has_failed(place)


def _has_marker(place: WriteTarget) -> bool:
    return any(is_marker for _, _, is_marker in place.versions())


def _job_has_failed(place: WriteTarget) -> bool:
    """Return whether the operator sees a failed replication task for the source, or there is nothing to replicate."""
    if not place.notes["has replica"]:
        return True
    administrator = place.scene.administrator
    if "source id" not in place.notes:
        place.notes["source id"] = administrator.request("GET", f"buckets/{place.notes['source']}/")["id"]
    tasks = administrator.request("GET", f"tasks/?kind={TaskKind.REPLICATE_OBJECT}&page_size=1000")["results"]
    own = [task for task in tasks if task["payload"]["bucket"] == place.notes["source id"]]
    return any(task["last_error"] for task in own)


def _change_source(place: WriteTarget) -> None:
    _at_source(place, "PUT", "acl", headers=place.acl or {"x-amz-grant-read": "id=default"})
    # A tag that follows the ACL shows that the job has run even if the destination leaves the ACL out.
    tags = b"<Tagging><TagSet><Tag><Key>changed</Key><Value>yes</Value></Tag></TagSet></Tagging>"
    _at_source(place, "PUT", "tagging", body=tags)


def _change_is_settled(place: WriteTarget) -> bool:
    return b"changed" in place.as_owner("GET", "tagging").body or _job_has_failed(place)


def _replicate_out(place: WriteTarget, *, remote: bool) -> None:
    """The rule is on the scene's bucket, so one way has to own its whole replication configuration."""
    scene = place.scene
    copies = place.notes["copies"] = scene.auxiliary_bucket()
    destination = f"arn:aws:s3:::{copies}"
    if remote:
        app = scene.employer.app
        described = {"url": app.url, "access_key": app.access_key, "secret_key": app.secret_key}
        scene.administrator.request("POST", "remotes/", {"tenant": scene.owner.tenant, "name": "remote", **described})
        destination = f"arn:minio:replication::remote:{copies}"
    reply = place.as_actor("PUT", "replication", key="", body=replication_rule(place.folder, destination))
    assert reply.status == (403 if scene.is_foreign else 200), reply.body


def _original_is_settled(place: WriteTarget) -> bool:
    return place.as_owner("HEAD").headers.get("x-amz-replication-status") != "PENDING"


def _copy_at_destination(place: WriteTarget) -> bytes:
    reply = place.scene.employer.app.raw("GET", f"/{place.notes['copies']}/{place.key}")
    return reply.body if reply.status == 200 else b""


# Projections


def _project(group: WriteTarget, key: str) -> None:
    group.as_actor("PUT", _PROJECTIONS, body=json.dumps({key: {"notes": {}}}).encode())
    wait_until(lambda: _projection_is_settled(group), "the first file is written")


def _projection_is_settled(group: WriteTarget) -> bool:
    reply = group.as_owner("GET", _PROJECTIONS)
    told = json.loads(reply.body) if reply.status == 200 else {"projections": None}
    return bool(not told["projections"] or told["fault"] or told["index"] == told["head"])


def _add_row(group: WriteTarget) -> None:
    group.as_owner("POST", f"personaldb&index=2&previous={group.notes['head']}", body=CHANGESET)


def _open_group(place: WriteTarget) -> WriteTarget:
    """Return the place of a group outside the rule."""
    return replace(place, scene=replace(place.scene, folder=OPEN))


def _file_versions(place: WriteTarget) -> int:
    return place.as_owner("GET", f"versions&prefix={place.open_key}", key="").body.count(b"<Version>")


def _project_out(place: WriteTarget) -> None:
    _project(place, place.open_key)


def _add_row_and_count(place: WriteTarget) -> None:
    place.notes["files"] = _file_versions(place)
    _add_row(place)


# Access logs


def _log_into(place: WriteTarget) -> None:
    source = place.notes["source"] = place.scene.auxiliary_bucket()
    if not place.folder.startswith("_anvil/"):  # PutBucketLogging refuses it, which its own test shows.
        log_into(place.scene.actor.app, source, place.bucket, prefix=place.folder)


def _flush_logs(place: WriteTarget) -> None:
    employer, source = place.scene.employer.app, place.notes["source"]
    employer.raw("GET", f"/{source}")
    employer.raw("POST", f"/{source}", "logging")


# Lifecycle rules


def _expire(place: WriteTarget) -> None:
    rule = (
        f"<Status>Enabled</Status><Filter><Prefix>{place.folder}</Prefix></Filter><Expiration><Days>2</Days>"
        "</Expiration><NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>"
    )
    body = f"<LifecycleConfiguration><Rule>{rule}</Rule></LifecycleConfiguration>".encode()
    reply = place.as_actor("PUT", "lifecycle", key="", body=body)
    assert reply.status == 200, reply.body


def _write_twice(place: WriteTarget) -> None:
    an_object(place)
    place.notes["expiring"] = place.notes["version"]
    an_object(place)


def _lifecycle_is_settled(place: WriteTarget) -> bool:
    """The current version expires a day after the noncurrent one."""
    has_rules = place.as_owner("GET", "lifecycle", key="").status == 200
    return not has_rules or not place.versions() or _has_marker(place)


def _has_expired(place: WriteTarget) -> bool:
    version = place.notes.get("expiring")
    return bool(version) and all(found != version for _, found, _ in place.versions())


_ACL: Final = owner_sees("acl")
_REPLICATING: Final = ("lease replication", "task ReplicateObject", "task ReplicateBucket")

BACKGROUND_WAYS: Final = (
    Way(
        "replica",
        Effect.CREATE,
        _REPLICATING,
        _write_source,
        order=_replicate_into,
        settled=_source_is_settled,
        publishes=True,
    ),
    Way(
        "replicated delete marker",
        Effect.DELETE,
        (),
        _delete_source,
        order=_a_replica,
        settled=_marker_is_settled,
    ),
    Way(
        "replicated change",
        Effect.CHANGE,
        (),
        _change_source,
        order=_a_replica,
        settled=_change_is_settled,
        state=lambda place: (_ACL(place), owner_sees("tagging")(place)),
        publishes=True,
    ),
    Way(
        "replication to a remote",
        Effect.READ,
        (),
        an_object,
        order=lambda place: _replicate_out(place, remote=True),
        settled=_original_is_settled,
        result=_copy_at_destination,
        stores=True,
    ),
    Way(
        "projection",
        Effect.CREATE,
        ("lease personaldb-projections", "PutPersonalDbProjections"),
        lambda place: _add_row(_open_group(place)),
        lambda place: a_group(_open_group(place)),
        order=lambda place: _project(_open_group(place), place.key),
        settled=lambda place: _projection_is_settled(_open_group(place)),
    ),
    Way(
        "projection of the group",
        Effect.READ,
        (),
        _add_row_and_count,
        a_group,
        order=_project_out,
        settled=_projection_is_settled,
        result=lambda place: SECRET.encode() * (_file_versions(place) > place.notes["files"]),
        logged_as="open/{slug}/",
        stores=True,
    ),
    Way(
        "access log",
        Effect.CREATE,
        ("lease access-logs",),
        _flush_logs,
        order=_log_into,
        work=ExemptWork.LOG_DELIVERY,
    ),
    Way(
        "lifecycle",
        Effect.DELETE,
        ("lease lifecycle", "task ApplyLifecycle"),
        _write_twice,
        order=_expire,
        settled=_lifecycle_is_settled,
        state=_has_expired,
        stores=True,
        work=ExemptWork.LIFECYCLE,
    ),
)

"""The steps that let a background job do its work. Only lifecycle rules may change what clients see."""

from __future__ import annotations

import math
import random
import time
from dataclasses import replace
from datetime import UTC, datetime

from tests.model.clients import TIER
from tests.model.deployment import PACKING, SNAPSHOTS
from tests.model.observation import call, list_versions
from tests.model.reference import LOCKED, PLAIN, REPLICATED, VERSIONED_BUCKETS, Name, State, Version, digest_of, require
from tests.model.single_node import SingleNode
from tests.model.world import REMOTE, REPLICA_BUCKET, World
from tests.support.node_process import PRESENT

_JOB_SECONDS = 120
"""The time after which a job that needs a few seconds counts as stalled."""


def pack(world: World, chance: random.Random) -> None:
    """Pack small objects, compact the packs, and release the previous locations that no snapshot needs."""
    world.deployment.enable(PACKING)
    for job in ("packing", "retired-blobs"):
        world.deployment.wait_for_job(job)


def stop_packing(world: World, chance: random.Random) -> None:
    """Let new small objects stay where they are written, so that they move after the next steps."""
    assert isinstance(world.deployment, SingleNode)
    world.deployment.disable_jobs()


def move_to_tier(world: World, chance: random.Random) -> None:
    world.deployment.rest("PATCH", f"tiers/{TIER}/", paused=False)
    wait_for_tasks(world, "PlaceBlob")
    world.reset_transfers()


def replicate(world: World, chance: random.Random) -> None:
    """Every version must become COMPLETED and be in the remote bucket, which must hold nothing else."""
    world.deployment.rest("PATCH", f"remotes/default/{REMOTE}/", paused=False)
    world.deployment.command("admin", "replication", "start", "--bucket", REPLICATED)
    state = {name: versions for name, versions in world.model.state.items() if name.bucket == REPLICATED}
    sources = [(name, version) for name, versions in state.items() for version in versions if not version.is_marker]

    def is_replicated(name: Name, version: Version) -> bool:
        headers = call(world.app, "HEAD", f"/{name.bucket}/{name.key}", f"versionId={version.id}").headers
        return headers.get("x-amz-replication-status") == "COMPLETED"

    world.deployment.wait(
        lambda: all(is_replicated(*source) for source in sources), "all versions are replicated", 1, _JOB_SECONDS
    )
    world.reset_transfers()
    replicas = set()
    for page in world.remote.get_paginator("list_object_versions").paginate(Bucket=REPLICA_BUCKET):
        for entry in page.get("Versions", []):
            body = world.remote.get_object(Bucket=REPLICA_BUCKET, Key=entry["Key"], VersionId=entry["VersionId"])[
                "Body"
            ]
            replicas.add((Name(REPLICATED, entry["Key"]), digest_of(body.read())))
    missing = [(name, version) for name, version in sources if (name, version.digest) not in replicas]
    require(not missing, f"These versions are COMPLETED, but have no replica: {missing}")
    wrong = [name for name, digest in replicas if digest not in world.model.ever_held(name)]
    require(not wrong, f"These keys have a replica with content that they never had: {wrong}")


def apply_lifecycle(world: World, chance: random.Random) -> None:
    """Expire a folder, move one to the tier, or expire the noncurrent versions that are not locked."""
    state = world.model.state
    plain = {name: versions[0] for name, versions in state.items() if name.bucket == PLAIN}
    past = "<Date>2020-01-01T00:00:00Z</Date>"
    changes: State
    match chance.randrange(2 if time.time() < world.clock_was_ahead_until else 3):
        case 0:
            bucket, rule = PLAIN, f"<Filter><Prefix>0/tmp/</Prefix></Filter><Expiration>{past}</Expiration>"
            changes = {name: () for name in plain if name.key.startswith("0/tmp/")}
        case 1:
            bucket, rule = PLAIN, "<Filter><ObjectSizeGreaterThan>1024</ObjectSizeGreaterThan></Filter>"
            rule += f"<Transition>{past}<StorageClass>{TIER}</StorageClass></Transition>"
            changes = {name: (replace(each, storage_class=TIER),) for name, each in plain.items() if each.size > 1024}
        case _:
            bucket, rule = LOCKED, "<Filter></Filter>"
            rule += "<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>"
            changes = {
                name: (newest, *(version for version in older if version.is_locked))
                for name, (newest, *older) in state.items()
                if name.bucket == LOCKED
            }

    def is_applied() -> bool:
        listed = list_versions(world.app, bucket)
        return all(
            [each.storage_class for each in listed.get(name, ())] == [each.storage_class for each in versions]
            for name, versions in changes.items()
        )

    began, rules = (
        time.time(),
        f"<LifecycleConfiguration><Rule><Status>Enabled</Status>{rule}</Rule></LifecycleConfiguration>",
    )
    call(world.app, "PUT", f"/{bucket}", "lifecycle", rules)
    world.deployment.wait(is_applied, f"the lifecycle rule is applied: {rule}")
    call(world.app, "DELETE", f"/{bucket}", "lifecycle")
    world.deployment.wait_for_job("lifecycle")
    wait_for_tasks(world, "ApplyLifecycle")
    world.model.commit(changes, began)


def take_snapshot(world: World, chance: random.Random) -> None:
    world.deployment.enable(SNAPSHOTS)
    wait_for_snapshot(world)


def wait_for_snapshot(world: World, clock_offset: float = 0.0) -> None:
    """Wait until the newest snapshot is from after this call, and not from the future."""
    began = time.time()

    def is_taken() -> bool:
        world.reset_transfers()  # Snapshots are only taken after a change.
        names = [
            row["snapshot"] for row in world.deployment.command("recover", "--list").json if row["state"] == "finished"
        ]
        taken = [datetime.strptime(name[:15], "%Y%m%dT%H%M%S").replace(tzinfo=UTC).timestamp() for name in names]
        return began <= max(taken, default=0) - clock_offset <= time.time()

    world.deployment.wait(is_taken, "there is a new snapshot", 2, _JOB_SECONDS)
    world.has_snapshot, world.shards_lost_since_snapshot = True, 0
    world.snapshot_holds_content = not isinstance(world.deployment, SingleNode) or world.deployment.software == PRESENT


def change_profile(world: World, chance: random.Random) -> None:
    """Give a bucket another profile, so that its objects are re-encoded."""
    profile = chance.choice(("8+4", "6+3", "4+2") if world.deployment.is_concurrent else ("3+2", "3+2", "4+2"))
    world.deployment.command(
        "admin", "buckets", "set-profile", "--bucket", chance.choice((PLAIN, *VERSIONED_BUCKETS)), "--profile", profile
    )
    world.heal()


def scrub(world: World, chance: random.Random) -> None:
    world.heal()


def wait_for_tasks(world: World, kind: str) -> None:
    """Wait for the tasks that are due. Concurrent clients may keep the queue busy, so their new tasks do not count."""
    latest = time.time() if world.deployment.is_concurrent else math.inf

    def is_idle() -> bool:
        tasks = world.deployment.rest("GET", f"tasks/?kind={kind}")["results"]
        earlier = (task for task in tasks if datetime.fromisoformat(task["created"]).timestamp() <= latest)
        return not any(task["state"] in ("pending", "running") for task in earlier)

    world.deployment.wait(is_idle, f"no task of the kind {kind} is due")

"""The steps that take one database back to a dump, while the other one keeps its later state."""

from __future__ import annotations

import random
import secrets
import subprocess
import time
from dataclasses import dataclass, replace
from pathlib import Path

from anvil_durability.databases.postgres import (
    GLOBAL_DATABASE,
    REGIONAL_DATABASE,
    EmbeddedPostgres,
    running_socket_dir,
    socket_url,
)
from tests.model.clients import MIB
from tests.model.deployment import COMMAND_SECONDS, PACKING
from tests.model.observation import call, list_versions
from tests.model.reference import require
from tests.model.single_node import SingleNode
from tests.model.world import World
from tests.support.postgres import postgres_programs
from tests.support.s3_node import App

_SIZES = (100, 30_000, 200_000, MIB + 1)


@dataclass(frozen=True)
class _Tenant:
    name: str
    app: App
    """An app that may do everything in the tenant."""
    numbers: set[tuple[str, int]]
    """The numbers of the tenant and its app, each with its kind."""


@dataclass(frozen=True)
class _Bucket:
    """A bucket outside the model, which exists during one step."""

    name: str
    owner: App
    number: int
    objects: dict[str, bytes]

    def fill(self, chance: random.Random) -> None:
        for size in _SIZES:
            key, body = secrets.token_hex(4), chance.randbytes(size)
            reply = self.owner.raw("PUT", f"/{self.name}/{key}", body=body)
            require(reply.status == 200, f"PUT /{self.name}/{key} got {reply.status}: {reply.body[:300]!r}")
            self.objects[key] = body

    def check(self) -> None:
        listed = {name.key for name in list_versions(self.owner, self.name)}
        require(listed == set(self.objects), f"{self.name} lists {sorted(listed)} instead of {sorted(self.objects)}.")
        for key, body in self.objects.items():
            require(call(self.owner, "GET", f"/{self.name}/{key}").body == body, f"{self.name}/{key} has changed.")

    def delete(self) -> None:
        for key in self.objects:
            call(self.owner, "DELETE", f"/{self.name}/{key}")
        call(self.owner, "DELETE", f"/{self.name}")


def restore_global_database(world: World, chance: random.Random) -> None:
    """The global database forgets a tenant and two buckets, and remembers a deleted bucket. No object is lost."""
    node = world.deployment
    assert isinstance(node, SingleNode)
    deleted = _create_bucket(world, world.app, "deleted", chance)
    dump = _dump(world, GLOBAL_DATABASE)
    forgotten = _create_bucket(world, world.app, "forgotten", chance)
    tenant = _create_tenant(world)
    ownerless = _create_bucket(world, tenant.app, "ownerless", chance)
    deleted.delete()
    world.work(chance)
    _restore(node, dump)
    node.start(PACKING | {"ORPHAN_GRACE_SECONDS": "1"})
    world.check()

    newcomer = _create_tenant(world)
    new = _create_bucket(world, newcomer.app, "new", chance)
    require(new.number not in (forgotten.number, ownerless.number), f"The number of {new.name} was issued before.")
    require(not newcomer.numbers & tenant.numbers, f"Issued twice: {newcomer.numbers & tenant.numbers}")
    _require_empty_and_usable(deleted, chance)
    node.wait_for_job("packing")
    node.command("repair", "run", "--remove-orphans", "--wait", status=None)
    _require_unclaimed(node, forgotten, ownerless)
    node.command("admin", "buckets", "reclaim", "--bucket", forgotten.name)
    require(newcomer.app.raw("GET", f"/{forgotten.name}").status == 403, "Another tenant lists a reclaimed bucket.")
    node.command("admin", "buckets", "reclaim", "--bucket", ownerless.name, "--tenant-name", newcomer.name)
    for bucket in (forgotten, replace(ownerless, owner=newcomer.app), new):
        bucket.check()
        bucket.delete()
    node.restart()
    world.has_snapshot = False
    world.heal()


def restore_regional_database(world: World, chance: random.Random) -> None:
    """The objects go back to the dump, within a recovery window. A later bucket stays, and is empty."""
    node = world.deployment
    assert isinstance(node, SingleNode)
    node.restart({"RECOVERY_WINDOW_SECONDS": "86400"})
    deleted = _create_bucket(world, world.app, "deleted", chance)
    began, dump, ended = time.time(), _dump(world, REGIONAL_DATABASE), time.time()
    later = _create_bucket(world, world.app, "later", chance)
    deleted.delete()
    world.work(chance)
    _restore(node, dump)
    node.start()
    world.go_back(began, ended, is_intact=True)

    _require_empty_and_usable(later, chance)
    new = _create_bucket(world, world.app, "new", chance)
    _require_unclaimed(node, deleted)
    node.command("admin", "buckets", "reclaim", "--bucket", deleted.name)
    for bucket in (deleted, new):
        bucket.check()
        bucket.delete()
    world.has_snapshot = False
    world.heal()


def _require_unclaimed(node: SingleNode, *buckets: _Bucket) -> None:
    status = node.command("cluster", "status", status=1)
    require("unclaimed" in status.output, f"The status does not report the unclaimed buckets. {status}")
    listed = {row["name"] for row in node.command("admin", "buckets", "list-unclaimed").json}
    require(listed == {bucket.name for bucket in buckets}, f"These buckets are listed as unclaimed: {listed}")


def _create_tenant(world: World) -> _Tenant:
    rest = world.deployment.rest
    tenant = rest("POST", "tenants/", name=f"tenant-{secrets.token_hex(4)}")
    issued = rest("POST", "apps/", tenant=tenant["name"], name="owner")
    rest("POST", "grants/", app=issued["app_id"], action="*", resource="*")
    app = replace(world.app, access_key=issued["client_id"], secret_key=issued["client_secret"])
    return _Tenant(tenant["name"], app, {("tenant", tenant["id"]), ("app", issued["app_id"])})


def _create_bucket(world: World, owner: App, prefix: str, chance: random.Random) -> _Bucket:
    """Create a bucket, which must be empty, and upload some objects."""
    name = f"{prefix}-{secrets.token_hex(4)}"
    call(owner, "PUT", f"/{name}")
    bucket = _Bucket(name, owner, world.deployment.rest("GET", f"buckets/{name}/")["id"], {})
    bucket.check()
    bucket.fill(chance)
    return bucket


def _require_empty_and_usable(bucket: _Bucket, chance: random.Random) -> None:
    bucket.objects.clear()
    bucket.check()
    bucket.fill(chance)
    bucket.check()
    bucket.delete()


def _dump(world: World, database: str) -> Path:
    assert isinstance(world.deployment, SingleNode)
    socket_dir, file = running_socket_dir(world.deployment.primary_store / "postgres"), world.place.with_name("dump")
    assert socket_dir is not None
    _run("pg_dump", "--format=custom", f"--file={file}", socket_url(socket_dir, database))
    return file


def _restore(node: SingleNode, dump: Path) -> None:
    """Stop the node, and replace the database of the dump. The mirrors catch up at the next start."""
    node.stop()
    server = EmbeddedPostgres(node.primary_store / "postgres", settings={"max_replication_slots": "64"})
    server.start()
    try:
        _run("pg_restore", "--clean", "--create", "--exit-on-error", f"--dbname={server.url('postgres')}", str(dump))
    finally:
        server.stop()


def _run(program: str, *arguments: str) -> None:
    subprocess.run([postgres_programs() / program, *arguments], check=True, timeout=COMMAND_SECONDS)

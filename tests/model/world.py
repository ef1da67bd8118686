"""A deployment with its model, its remote store and its backups, and the checks that all steps share."""

from __future__ import annotations

import random
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tests.model.clients import KEYS, TIER, Client, draw_operation
from tests.model.deployment import WAIT_SECONDS, Deployment
from tests.model.observation import call, list_uploads, observe
from tests.model.reference import (
    BUCKETS,
    LAKE,
    LOCKED,
    NULL,
    REPLICATED,
    TABLE,
    VERSIONED,
    Model,
    Version,
    VersionName,
    lost_in,
    require,
)
from tests.model.second_tenant import SecondTenant
from tests.support.iceberg import Catalog
from tests.support.programs.faulty_proxy import FaultyProxy
from tests.support.programs.other_stores import OtherStore
from tests.support.requests.client_threads import ClientThreads
from tests.support.s3_node import App

TIER_BUCKET, REPLICA_BUCKET, REMOTE = "cold", "replicas", "offsite"
LAKE_SHARDS = 4
"""On one node, the warehouse has a profile of its own. Steps that destroy data can so spare the catalog's files."""
_CLIENTS = 3
_REPLICATION = f"""<ReplicationConfiguration><Role></Role><Rule>
    <ID>all</ID><Priority>1</Priority><Status>Enabled</Status><Filter><Prefix></Prefix></Filter>
    <DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication>
    <Destination><Bucket>arn:minio:replication::{REMOTE}:{REPLICA_BUCKET}</Bucket></Destination>
    </Rule></ReplicationConfiguration>"""


@dataclass
class Backup:
    id: str
    began: float
    ended: float
    missing: set[VersionName]
    """The versions whose content the backup lacks by its own account."""
    is_damaged: bool = False


@dataclass
class World:
    deployment: Deployment
    remote_store: OtherStore
    """The MinIO that holds the tier and the replicas."""
    proxy: FaultyProxy
    """The deployment's way to `remote_store`."""
    place: Path
    model: Model = field(default_factory=Model)
    backups: list[Backup] = field(default_factory=list)
    may_fail: bool = False
    """Whether a fault excuses failed requests now."""
    is_damaged: bool = False
    """Whether data has been lost, and the operator has not dealt with that yet."""
    owns_place: bool = True
    """A restored deployment has to adopt the place before it makes a backup."""
    has_snapshot: bool = False
    snapshot_holds_content: bool = True
    """Whether deleted content stays for the newest snapshot. The last release keeps only that of warehouses."""
    shards_lost_since_snapshot: float = 0
    """The most shards that one blob may have lost. Previous locations of data are kept, but not repaired."""
    clock_was_ahead_until: float = 0.0
    abandoned_on_tier: set[str] = field(default_factory=set)
    """The remote objects that a recovered database cannot know."""

    def __post_init__(self) -> None:
        self.remote: Any = self.remote_store.s3()

    @property
    def app(self) -> App:
        return self.deployment.apps[0]

    def set_up(self) -> None:
        for bucket in (TIER_BUCKET, REPLICA_BUCKET):
            self.remote.create_bucket(Bucket=bucket)
        self.remote.put_bucket_versioning(Bucket=REPLICA_BUCKET, VersioningConfiguration={"Status": "Enabled"})
        store, rest = self.remote_store, self.deployment.rest
        access = {"url": self.proxy.url, "access_key": store.access_key, "secret_key": store.secret_key}
        rest("POST", "tiers/", name=TIER, bucket=TIER_BUCKET, prefix="first", **access)
        rest("POST", "remotes/", tenant="default", name=REMOTE, **access)
        self.reset_transfers()
        for bucket in BUCKETS:
            call(
                self.app,
                "PUT",
                f"/{bucket}",
                headers={"x-amz-bucket-object-lock-enabled": str(bucket == LOCKED).lower()},
            )
        versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        for bucket in (VERSIONED, REPLICATED):
            call(self.app, "PUT", f"/{bucket}", "versioning", versioning)
        call(self.app, "PUT", f"/{REPLICATED}", "replication", _REPLICATION)
        self._second_tenant = SecondTenant(self.deployment, denied_key=f"0/{KEYS[0]}")
        if not self.deployment.is_concurrent:
            self.deployment.command("admin", "buckets", "set-profile", "--bucket", LAKE, "--profile", "2+2")
        began = time.time()
        Catalog(self.app, LAKE).create(location=f"s3://{LAKE}/{TABLE.key}")
        self.model.commit({TABLE: (Version(),)}, began)

    def client(self, chance: random.Random, number: int = 0, *, may_lack_space: bool = False) -> Client:
        app = chance.choice(self.deployment.apps)
        return Client(self.model, app, chance, number, may_fail=self.may_fail, may_lack_space=may_lack_space)

    def work(self, chance: random.Random, operations: int = 20) -> None:
        """Let clients work for a while."""
        if self.deployment.is_concurrent:
            until = time.monotonic() + chance.uniform(0.2, 1) * operations
            self.deployment.wait(lambda: time.monotonic() > until, "the clients have worked")
            return
        for _ in range(operations):
            self.deployment.require_running()
            self.client(chance).run(draw_operation(chance))

    @contextmanager
    def traffic(self, seed: str) -> Iterator[None]:
        """Let several clients work during the block."""
        clients = _Traffic(self, seed)
        clients.start()
        try:
            yield
        finally:
            clients.stop()
        require(not clients.violations, "\n".join(clients.violations))

    def reset_transfers(self) -> None:
        """Pause the tier and the remote on one node, where their work is a step."""
        for path in (f"tiers/{TIER}/", f"remotes/default/{REMOTE}/"):
            self.deployment.rest("PATCH", path, paused=not self.deployment.is_concurrent)

    def tier_keys(self, since: float = 0) -> set[str]:
        pages = self.remote.get_paginator("list_objects_v2").paginate(Bucket=TIER_BUCKET)
        entries = (entry for page in pages for entry in page.get("Contents", []))
        return {entry["Key"] for entry in entries if entry["LastModified"].timestamp() >= since}

    def check(self, *, accept_losses: bool = False) -> None:
        """Require that all reads and listings equal the model."""
        self.model.compare(observe(self.app), accept_losses=accept_losses)
        self._second_tenant.check(self.app, self.model.state)
        self._check_uploads()

    def go_back(self, earliest: float, latest: float, *, is_intact: bool) -> None:
        """Require that the deployment equals the model at one instant of that period, and continue from there.

        If the state `is_intact`, the uploads that have been open since before the period must still work.
        """
        self.model.go_back(observe(self.app), earliest, latest)
        uploads = self.model.uploads.values() if is_intact else ()
        self.model.uploads = {upload.id: upload for upload in uploads if upload.uploaded_at < earliest}
        self._check_uploads()

    def _check_uploads(self) -> None:
        """Require that the model's uploads are open, and abort the others, which faults have interrupted."""
        listed = list_uploads(self.app)
        missing = [upload for upload in self.model.uploads.values() if listed.get(upload.id) != upload.name]
        require(not missing, f"These uploads are no longer listed: {missing}")
        for upload_id, name in listed.items():
            if upload_id not in self.model.uploads:
                call(self.app, "DELETE", f"/{name.bucket}/{name.key}", f"uploadId={upload_id}")

    def verify(self) -> dict[VersionName, str]:
        """Require that `anvil verify` names exactly the lost versions. Return its detail for each damaged version."""
        outcome = self.deployment.command("verify", "--read", status=None)
        findings = [row for row in outcome.json["findings"] if not row["upload"]]
        named, lost = version_names(row for row in findings if row["state"] == "lost"), lost_in(self.model.state)
        require(named == lost, f"`anvil verify` does not name exactly these lost versions: {sorted(lost)}. {outcome}")
        require(outcome.status or not findings, f"`anvil verify` has findings. {outcome}")
        if lost:
            self.deployment.command("cluster", "status", status=1)
        return {_version_name(row): row["detail"] or "" for row in findings}

    def heal(self) -> None:
        """Require that repairs restore full redundancy and a healthy status."""
        last = []

        def succeeds(*arguments: str) -> bool:
            last[:] = [self.deployment.command(*arguments, status=None)]
            return last[0].status == 0

        try:
            self.deployment.wait(
                lambda: succeeds("repair", "run", "--wait", "--timeout", str(WAIT_SECONDS)), "all is repaired", 2
            )
            self.deployment.wait(lambda: succeeds("cluster", "status"), "the status is healthy", 2)
        except AssertionError as error:
            error.add_note("".join(map(str, last)))
            raise


def version_names(rows: Any) -> set[VersionName]:
    return set(map(_version_name, rows))


def _version_name(row: Any) -> VersionName:
    return row["bucket"], row["key"], row["version"] or NULL


class _Traffic(ClientThreads):
    def __init__(self, world: World, seed: str) -> None:
        super().__init__(seed, _CLIENTS)
        self._world = world

    def _work(self, seed: str) -> None:
        chance, number = random.Random(seed), self._threads.index(threading.current_thread())
        try:
            while not self._stop.wait(0.3):
                self._world.client(chance, number).run(draw_operation(chance))
        except Exception as error:
            self.violations.append(f"Client {number}: {error!r}")

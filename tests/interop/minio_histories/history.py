"""Runs one history: MinIO and Anvil take turns, and `anvil import remove-minio` ends it."""

from __future__ import annotations

import random
import re
import subprocess
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from botocore.exceptions import ClientError

from anvil.s3.errors import S3ResponseError
from tests.interop.minio_histories.deployment import MinioDeployment
from tests.interop.minio_histories.expectations import Expectations, require_equal, without_headers
from tests.interop.minio_histories.identity_steps import IdentitySteps
from tests.interop.minio_histories.object_steps import ObjectSteps
from tests.interop.minio_histories.observation import (
    UNREADABLE,
    ObjectName,
    ServedVersion,
    StoreState,
    observe,
    read_volume,
)
from tests.support.minio_style_server import Server
from tests.support.node_process import PRESENT, READY_SECONDS
from tests.support.programs.minio_access import admin_session
from tests.support.programs.minio_volumes import KMS_KEY, ONLY_MINIO, ROOT_KEY
from tests.support.s3_node import App

_VARIABLES = ONLY_MINIO | ROOT_KEY | KMS_KEY
_MINIO_STEPS, _IDENTITY_STEPS, _ANVIL_STEPS = 40, 6, 14
_NEW_MULTIPART_ETAG = re.compile(r"its ETag is (\w+-\d+) instead of (\w+-\d+)")


class MoveHistory:
    """Anvil either takes over MinIO's directories, or runs beside them and imports with the command."""

    def __init__(self, seed: str, directory: Path) -> None:
        self._chance, self._directory = random.Random(seed), directory
        self._is_in_place, self._trips = self._chance.random() < 0.4, self._chance.choice((1, 2, 2, 3))
        self._minio = MinioDeployment(directory, self._chance)
        self._identities = IdentitySteps(self._chance)
        self._expected = Expectations(self._identities.is_revoked)
        self._new_etags: set[tuple[str, str]] = set()
        self._etags_of_minio: dict[object, str] = {}
        self._last_output = ""
        self.counts: Counter[str] = Counter()
        self._log("plan", f"{self._minio.volume.drives}, {self._trips} trips, in place: {self._is_in_place}")

    def run(self) -> None:
        with ExitStack() as node:
            for trip in range(self._trips):
                if self._is_in_place:
                    node.close()
                self._use_minio(trip)
                if self._is_in_place or not trip:
                    server = node.enter_context(self._running_anvil(trip))
                self._import(server, trip)
                self._use_anvil(server, trip)
            self._remove_minio(server)

    def run_without_node(self) -> None:
        """Compare only the reader of volumes with MinIO, which is several times faster."""
        for trip in range(self._trips):
            self._use_minio(trip)

    def _log(self, subject: str, text: str) -> None:
        if text:
            self.counts[subject] += 1
            with (self._directory / "steps.log").open("a") as log:
                log.write(f"{subject}: {text}\n")

    def _use_minio(self, trip: int) -> None:
        for session in range(1 if trip else 3):
            if trip or session:
                self._log("drive change", self._minio.change(may_change_pools=not (trip and self._is_in_place)))
            with self._minio.running() as root:
                self._write_to_minio(root, trip, is_first=not (trip or session))
        with self._minio.running(is_reference=True) as root:
            self._expected.record_minio(self._readable_state(root))
        if trip == self._trips - 1:
            self._log("drive change", self._minio.maybe_lose_drive())
        served = without_headers(self._expected.minio.objects)
        require_equal(read_volume(self._minio.volume.open()), served, "The reader disagrees with MinIO")
        self.counts["compared version"] += sum(map(len, served.values()))

    def _write_to_minio(self, root: App, trip: int, *, is_first: bool) -> None:
        objects = ObjectSteps(root, self._chance, trip, self._expected.closed_buckets)
        with closing(objects), admin_session(root) as admin:
            if is_first:
                objects.create_first_buckets()
                self._identities.create_first_identities(admin)
            for number in range(_MINIO_STEPS + _IDENTITY_STEPS):
                try:
                    done = objects.step(at_minio=True) if number < _MINIO_STEPS else self._identities.step(admin)
                    self._log("step at MinIO", done)
                except (ClientError, S3ResponseError) as error:  # For example, a disabled user cannot get a policy.
                    self._log("refusal by MinIO", str(error))
        assert 3 * self.counts["refusal by MinIO"] < self.counts["step at MinIO"], "MinIO refuses too many steps."

    def _readable_state(self, root: App) -> StoreState:
        """Observe MinIO, after deleting the copies that it has written and cannot read."""
        state = observe(root, self._identities.credentials)
        broken = [(name, each) for name, found in state.objects.items() for each in found if each.digest == UNREADABLE]
        for (bucket, key), version in broken:
            self._log("unreadable at MinIO", f"{bucket}/{key} {version}")
            root.raw("DELETE", f"/{bucket}/{key}", f"versionId={version.id}")
        return observe(root, self._identities.credentials) if broken else state

    @contextmanager
    def _running_anvil(self, trip: int) -> Iterator[Server]:
        server = Server(self._directory, " ".join(self._minio.volume.drives) if self._is_in_place else "anvil")
        mode = {"IMPORT_MINIO": "partial" if trip else "true"} if self._is_in_place else {}
        with server.running(**_VARIABLES | mode):
            yield server

    def _observe(self, server: Server) -> StoreState:
        """Observe Anvil. A decommission gives encrypted uploads ETags that an import cannot keep, and must report."""
        state = observe(_root_of(server), self._identities.credentials)
        steps = (self._directory / "steps.log").read_text()
        if "decommission the first pool" in steps:
            self._new_etags.update(_NEW_MULTIPART_ETAG.findall(steps + (server.directory / "log").read_text()))
            for name, versions in state.objects.items():
                state.objects[name] = tuple(self._with_etag_of_minio(name, each) for each in versions)
        return state

    def _with_etag_of_minio(self, name: ObjectName, version: ServedVersion) -> ServedVersion:
        identity = (name, version.write)
        for original in self._expected.minio.objects.get(name, ()):
            if original.id == version.id and (version.etag, original.etag) in self._new_etags:
                self._etags_of_minio[identity] = original.etag
        etag = self._etags_of_minio.get(identity, version.etag)
        return version._replace(etag=etag, headers=version.headers.replace(version.etag, etag))

    def _command(self, server: Server, *words: str, must_succeed: bool) -> bool:
        """Run `anvil import` on the volume, and return whether it has succeeded."""
        result = subprocess.run(
            PRESENT.command("import", *words, *self._minio.volume.arguments),
            env=server.environment | _VARIABLES,
            cwd=self._directory,
            capture_output=True,
            text=True,
            timeout=READY_SECONDS,
            check=False,
        )
        text = f"import {' '.join(words)} exits with {result.returncode}\n{result.stderr}{result.stdout}"
        self._log("command", text)
        self._last_output = text
        assert result.returncode in ((0,) if must_succeed else (0, 1)) and "Traceback" not in text, text
        return result.returncode == 0

    def _import(self, server: Server, trip: int) -> None:
        if trip:
            self._expected.check_nothing_is_undone(self._observe(server))
            self._command(server, "minio", "--delete-all", must_succeed=False)
        elif not self._is_in_place:
            self._command(server, "minio", must_succeed=True)
        state = self._observe(server)
        self._expected.check_rewritten_versions(state, self._last_output)
        self._expected.check_import(state)

    def _use_anvil(self, server: Server, trip: int) -> None:
        root = _root_of(server)
        with closing(ObjectSteps(root, self._chance, trip)) as objects, admin_session(root) as admin:
            for _ in range(self._chance.randint(1, 2)):
                self._log("revocation", self._identities.revoke(admin, self._expected.anvil))
            for _ in range(self._chance.randint(0, _ANVIL_STEPS)):
                self._log("step at Anvil", objects.step(at_minio=False))
        self._expected.record_anvil(self._observe(server))

    def _remove_minio(self, server: Server) -> None:
        volume, only_copies = self._minio.volume, self._expected.only_at_minio()
        command = ("remove-minio", "--accept-changes", "--accept-settings")
        must_succeed = not (self._expected.has_conflicts or self._minio.has_had_faults)
        if self._command(server, *command, must_succeed=must_succeed):
            assert not only_copies, f"The only copies of {only_copies} were removed."
            left = [path for drive in volume.paths for path in drive.rglob("xl.meta")]
            assert not left, f"The removal has succeeded, but left {left}."
            self.counts["complete removal"] += 1
        else:
            self._command(server, *command, "--accept-data-loss", must_succeed=False)
            remaining = read_volume(volume.open()) if only_copies else {}
            for name, version in only_copies:
                assert version in remaining.get(name, ()), f"The only copy of {name} {version} was removed."
            assert not any(drive.joinpath("rights", "a").exists() for drive in volume.paths), "Nothing was removed."
        state = self._observe(server)
        self._expected.check_nothing_is_undone(state)
        require_equal(state.objects, self._expected.anvil.objects, "The removal has changed Anvil's objects")


def _root_of(server: Server) -> App:
    return App(server.url, "us-east-1", *ROOT_KEY.values())

"""Wagtail keeps its media on three nodes of a released version behind Caddy, and each gets this version in its turn.

No editor and no visitor sees an error, though browsers try nothing again, and all media stay as they were.
Takes minutes: `make proof NAME=media`, not `make test`.
"""

from __future__ import annotations

import io
import itertools
import os
import random
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import boto3
import pytest
from PIL import Image

from tests.cluster.proof_of_losses import wait_whole
from tests.support.cluster.cluster import Cluster, running_cluster
from tests.support.cluster.member import Member
from tests.support.crashes.crash_load import content
from tests.support.node_process import PRESENT, ROOT
from tests.support.ports import free_ports
from tests.support.programs.foreign_programs import accepts, running
from tests.support.programs.wagtail_site import Ledger, Person, Site, wagtail_site
from tests.support.requests.client_threads import ClientThreads
from tests.support.waiting import wait_until
from tests.upgrade.checkout import from_version, software_or_skip

pytestmark = pytest.mark.timeout(3600)

BUCKET = "media"
EDITORS, VISITORS = 2, 3
DOCUMENT_SIZES = (1_000, 60_000, 300_000, (2 << 20) + 7)
DELETED = 5
"""Of so many images an editor deletes one again."""
PAUSE_SECONDS = 0.2
SERVED = 8
"""Uploads before and after each change."""
LOAD_SECONDS = 600
OPTIONS = {
    "LOG_LEVEL": "warning",
    "DELETE_GRACE_SECONDS": "1",
    "REPAIR_GRACE_SECONDS": "30",
    # What docs/deploy/reverse-proxy.md says for this Caddyfile.
    "DRAIN_NOTICE_SECONDS": "5",
}


class People(ClientThreads):
    """Editors upload and delete, visitors look at what is there; `violations` are the errors that they saw."""

    def __init__(self, site: Site, storage_url: str) -> None:
        super().__init__("people", EDITORS + VISITORS)
        self._site = site
        self._storage_url = storage_url
        self.ledger = Ledger()
        self._images: list[int] = []
        self._documents: list[tuple[int, str]] = []

    def _work(self, seed: str) -> None:
        person, chance = Person(self._site, self._storage_url, self.ledger), random.Random(seed)
        is_editor = int(seed.rpartition("/")[2]) < EDITORS
        turns = itertools.cycle((self._upload_document, self._upload_image) if is_editor else (self._visit,))
        try:
            person.log_in()
            for number, turn in enumerate(turns):
                if self._stop.is_set():
                    return
                try:
                    turn(person, f"{seed.replace('/', '-')}-{number}", chance)
                except Exception as error:
                    self.violations.append(f"{turn.__name__}: {error!r}")
                self._stop.wait(PAUSE_SECONDS)
        finally:
            person.close()

    def _upload_document(self, person: Person, name: str, chance: random.Random) -> None:
        body, name = content(name, chance.choice(DOCUMENT_SIZES)), f"{name}.txt"
        self._documents.append((person.upload("document", name, body), name))
        self._count("documents uploaded")

    def _upload_image(self, person: Person, name: str, chance: random.Random) -> None:
        name = f"{name}.png"
        number = person.upload("image", name, picture(chance))
        if chance.randrange(DELETED) == 0:
            person.delete_image(number, name)
        else:
            self._images.append(number)
        self._count("images uploaded")

    def _visit(self, person: Person, name: str, chance: random.Random) -> None:
        if self._images:
            assert person.look_at_image(chance.choice(self._images)) > 0, "the page of an image links no media"
            self._count("images seen")
        if self._documents:
            person.download(*chance.choice(self._documents))
            self._count("documents read")

    def _count(self, what: str) -> None:
        with self._lock:
            self.answers[what] += 1

    def wait_served(self) -> None:
        goal = self.uploads + SERVED
        wait_until(lambda: self.uploads >= goal, f"the site is used: {self.answers} {self.violations}", LOAD_SECONDS)

    @property
    def uploads(self) -> int:
        return self.answers["documents uploaded"] + self.answers["images uploaded"]


def picture(chance: random.Random) -> bytes:
    """Noise, which PNG cannot make small."""
    width, height = chance.choice(((80, 60), (640, 400)))
    packed = io.BytesIO()
    Image.frombytes("RGB", (width, height), chance.randbytes(width * height * 3)).save(packed, "PNG")
    return packed.getvalue()


@contextmanager
def caddy(folder: Path, cluster: Cluster) -> Iterator[str]:
    """With the file of deploy/; its URL."""
    port, http_port, admin_port = free_ports(3)
    url = f"http://127.0.0.1:{port}"
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(folder),
        "ANVIL_SITE": url,
        "ANVIL_HTTP_PORT": str(http_port),
        "ANVIL_CADDY_ADMIN": f"localhost:{admin_port}",
        "ANVIL_UPSTREAMS": " ".join(member.url.replace("http", "h2c", 1) for member in cluster.members),
    }
    program = str(Path(sys.executable).with_name("caddy"))
    command = [program, "run", "--config", str(ROOT / "deploy" / "caddy" / "Caddyfile"), "--adapter", "caddyfile"]
    with running(command, environment, folder / "caddy.log", lambda: accepts(port)):
        yield url


def change(cluster: Cluster, member: Member) -> None:
    """As docs/operate/upgrade.md says."""
    wait_well(cluster)
    assert member.stop() == 0, member.node.log_text()
    member.software = PRESENT
    member.start()
    member.wait_ready()


def wait_well(cluster: Cluster) -> None:
    def is_well(member: Member) -> bool:
        return member.node.command("cluster_status", check=False).returncode == 0

    wait_until(lambda: all(map(is_well, cluster.members)), "`anvil cluster status` exits with 0", LOAD_SECONDS)


def stored_keys(storage: dict[str, Any]) -> set[str]:
    s3 = boto3.client(
        "s3",
        endpoint_url=storage["endpoint_url"],
        region_name=storage["region_name"],
        aws_access_key_id=storage["access_key"],
        aws_secret_access_key=storage["secret_key"],
    )
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET)
    return {each["Key"] for page in pages for each in page.get("Contents", ())}


def test_a_wagtail_site_keeps_its_media_during_a_rolling_upgrade(tmp_path: Path) -> None:
    packages = Path(os.environ["WAGTAIL"]).resolve()
    released = software_or_skip(from_version())
    with (
        running_cluster(tmp_path / "cluster", nodes=3, options=OPTIONS, software=released) as cluster,
        caddy(tmp_path, cluster) as url,
    ):
        first = cluster.members[0]
        assert first.app.raw("PUT", f"/{BUCKET}").status == 200
        storage = {
            "bucket_name": BUCKET,
            "endpoint_url": url,
            "region_name": first.app.region,
            "access_key": first.app.access_key,
            "secret_key": first.app.secret_key,
        }
        with wagtail_site(tmp_path / "site", packages, storage) as site:
            people = People(site, f"{url}/{BUCKET}/")
            people.start()
            try:
                people.wait_served()
                for member in cluster.members:
                    change(cluster, member)
                    people.wait_served()
                    print(f"{member.host.name} has this version: {dict(people.answers)}", flush=True)
            finally:
                people.stop()
            assert people.violations == []
            media = site.media()
            assert people.ledger.contradictions(media) == []
            assert stored_keys(storage) == set(media)
        wait_whole(cluster)

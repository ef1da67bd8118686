"""The Docker registry with its blobs in a bucket; skopeo pushes, pulls and deletes an image as Docker would."""

from __future__ import annotations

import gzip
import hashlib
import io
import json
import os
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.interop.material import digests
from tests.support.node_process import read_credentials
from tests.support.ports import free_ports
from tests.support.programs.clients import Clients
from tests.support.programs.foreign_programs import accepts, installed, running

LAYER_BYTES = 36 << 20
"""Above 32 MiB the registry moves an uploaded layer to its place by copying it in parts."""
OCI = "application/vnd.oci.image"
SKOPEO = "skopeo --insecure-policy"


def make_image(folder: Path) -> None:
    """An image of one layer with one file, in the layout of the Open Container Initiative."""
    blobs = folder / "blobs" / "sha256"
    blobs.mkdir(parents=True)

    def blob(kind: str, body: bytes) -> dict[str, Any]:
        digest = hashlib.sha256(body).hexdigest()
        (blobs / digest).write_bytes(body)
        return {"mediaType": f"{OCI}.{kind}", "digest": f"sha256:{digest}", "size": len(body)}

    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        file = tarfile.TarInfo("photo")
        file.size = LAYER_BYTES
        archive.addfile(file, io.BytesIO(os.urandom(LAYER_BYTES)))
    layer = blob("layer.v1.tar+gzip", gzip.compress(packed.getvalue(), compresslevel=0))
    difference = f"sha256:{hashlib.sha256(packed.getvalue()).hexdigest()}"
    described = {"architecture": "amd64", "os": "linux", "rootfs": {"type": "layers", "diff_ids": [difference]}}
    config = blob("config.v1+json", json.dumps(described).encode())
    manifest = {"schemaVersion": 2, "mediaType": f"{OCI}.manifest.v1+json", "config": config, "layers": [layer]}
    index = {"schemaVersion": 2, "manifests": [blob("manifest.v1+json", json.dumps(manifest).encode())]}
    (folder / "index.json").write_text(json.dumps(index))
    (folder / "oci-layout").write_text('{"imageLayoutVersion": "1.0.0"}')


@pytest.fixture
def registry(clients: Clients, bucket: str, tmp_path: Path) -> Iterator[str]:
    """Its host and port; the configuration lies in the test's folder."""
    (port,) = free_ports(1)
    credentials = read_credentials(clients.credentials_file)
    storage = {
        "s3": {
            "regionendpoint": credentials["AWS_ENDPOINT_URL"],
            "region": credentials["AWS_REGION"],
            "bucket": bucket,
        },
        "delete": {"enabled": True},
    }
    # JSON is YAML.
    configuration = tmp_path / "registry.yml"
    configuration.write_text(json.dumps({"version": 0.1, "http": {"addr": f"127.0.0.1:{port}"}, "storage": storage}))
    command = [installed("docker-registry", "docker-registry"), "serve", str(configuration)]
    with running(command, credentials, tmp_path / "registry.log", lambda: accepts(port)):
        yield f"127.0.0.1:{port}"


@pytest.mark.long
def test_an_image_can_be_pushed_pulled_and_deleted(
    clients: Clients, bucket: str, registry: str, tmp_path: Path
) -> None:
    installed("skopeo", "skopeo")
    make_image(tmp_path / "image")
    image = f"docker://{registry}/photos/app:1"
    clients.shell(
        f"{SKOPEO} copy --dest-tls-verify=false oci:image {image}\n"
        f"{SKOPEO} copy --src-tls-verify=false {image} oci:back",
        cwd=tmp_path,
    )
    assert digests(tmp_path / "back" / "blobs") == digests(tmp_path / "image" / "blobs")
    count = f"rclone lsf -R --files-only --include '*/blobs/**/data' anvil:{bucket} | wc -l"
    left = clients.shell(
        f"{count}; {SKOPEO} delete --tls-verify=false {image} >&2\n"
        f"docker-registry garbage-collect registry.yml >&2; {count}",
        cwd=tmp_path,
    )
    assert left.split() == ["3", "0"], "layer, configuration and manifest, before and after"

"""One node for the whole tier, started as its users start it, and the material that every client moves.

`INTEROP_CREDENTIALS=/path/to/credentials.env` runs the tier against a node (or another S3 store) that runs already.
`INTEROP_TLS=1` runs the clients against a node that serves only HTTPS.
"""

from __future__ import annotations

import io
import os
import shutil
import tarfile
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import boto3
import pytest

from tests.interop.material import MANY_KEYS, BigFile, make_big_file, make_tree
from tests.support.node_process import RunningNode, read_credentials
from tests.support.programs.clients import VENV, Clients
from tests.support.s3_node import S3Node, s3_node
from tests.support.tls import running_tls_node

__all__ = ["s3_node"]

NODE_MODULES = Path(__file__).with_name("node_modules")
SOURCE_BUCKET = "interop-source"
SOURCE_KEY = "big file.bin"


@pytest.fixture(scope="session")
def node(s3_node: S3Node) -> RunningNode:
    """Six stores, so that the clients' bytes pass through real coding."""
    return s3_node.process


def pytest_runtest_setup(item: pytest.Function) -> None:
    if os.environ.get("INTEROP_TLS") and "s3_node" in item.fixturenames:
        pytest.skip("INTEROP_TLS is set, and this test needs the node that serves HTTP")


@pytest.fixture(scope="session")
def https_credentials(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """The `credentials.env` of a node with TLS, with the variables that make the clients trust its authority."""
    with running_tls_node(tmp_path_factory.mktemp("https"), stores=6, workers=2) as running:
        path = running.process.storage[0] / "credentials.env"
        variables = ("AWS_CA_BUNDLE", "SSL_CERT_FILE", "NODE_EXTRA_CA_CERTS")
        path.write_text(path.read_text() + "".join(f"{name}={running.authority.file}\n" for name in variables))
        yield path


@pytest.fixture(scope="session")
def clients(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Clients:
    assert (VENV / "bin" / "python").exists(), f"{VENV} is missing: run `make test-slow`, which makes it"
    home = tmp_path_factory.mktemp("home")
    given = os.environ.get("INTEROP_CREDENTIALS")
    if given:
        return Clients(Path(given).resolve(), home)
    if os.environ.get("INTEROP_TLS"):
        return Clients(request.getfixturevalue("https_credentials"), home)
    running: RunningNode = request.getfixturevalue("node")
    return Clients(running.storage[0] / "credentials.env", home)


@pytest.fixture(scope="session")
def node_modules() -> Path:
    """Where the clients are that npm carries."""
    if not shutil.which("node"):
        pytest.skip("Node.js is not installed")
    assert NODE_MODULES.exists(), f"{NODE_MODULES} is missing: run `make test-slow`, which makes it"
    return NODE_MODULES


def _store(clients: Clients) -> Any:
    credentials = read_credentials(clients.credentials_file)
    return boto3.resource(
        "s3",
        endpoint_url=credentials["AWS_ENDPOINT_URL"],
        verify=credentials.get("AWS_CA_BUNDLE"),
        region_name=credentials["AWS_REGION"],
        aws_access_key_id=credentials["AWS_ACCESS_KEY_ID"],
        aws_secret_access_key=credentials["AWS_SECRET_ACCESS_KEY"],
    )


@pytest.fixture(scope="session")
def crowded(clients: Clients) -> Iterator[str]:
    """A bucket with `MANY_KEYS` empty objects, for listings of several pages. The store unpacks them, as MinIO does."""
    made = _store(clients).create_bucket(Bucket=f"interop-{uuid.uuid4().hex}")
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for number in range(MANY_KEYS):
            tar.addfile(tarfile.TarInfo(f"{number:04}"))
    made.put_object(Key="archive.tar", Body=archive.getvalue(), Metadata={"snowball-auto-extract": "true"})
    yield made.name
    made.objects.all().delete()
    made.delete()


@pytest.fixture
def bucket(clients: Clients) -> Iterator[str]:
    """One for a client that makes none itself; it goes with all that is in it."""
    store = _store(clients)
    made = store.create_bucket(Bucket=f"interop-{uuid.uuid4().hex}")
    yield made.name
    made.objects.all().delete()
    made.delete()


@pytest.fixture(scope="session")
def big_file(tmp_path_factory: pytest.TempPathFactory) -> Iterator[BigFile]:
    made = make_big_file(tmp_path_factory.mktemp("big") / "big.bin")
    yield made
    made.path.unlink()


@pytest.fixture(scope="session")
def big_object(clients: Clients, big_file: BigFile) -> str:
    """The big object that every client copies, uploaded once in parts: `bucket/key`."""
    clients.shell(
        f"aws s3 mb s3://{SOURCE_BUCKET}; aws s3 cp --no-progress '{big_file.path}' 's3://{SOURCE_BUCKET}/{SOURCE_KEY}'"
    )
    return f"{SOURCE_BUCKET}/{SOURCE_KEY}"


@dataclass(frozen=True, slots=True)
class Tree:
    folder: Path
    digests: dict[str, str]


@pytest.fixture(scope="session")
def tree(tmp_path_factory: pytest.TempPathFactory) -> Tree:
    folder = tmp_path_factory.mktemp("tree")
    return Tree(folder, make_tree(folder))

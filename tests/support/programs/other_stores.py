"""Real MinIO, SeaweedFS, Garage and Ceph servers on loopback, for tests of everything that talks to another S3 store.

`make other-stores` installs the first three from conda-forge; programs on PATH work too. A test whose program is
missing is skipped with a message that says how to install it.

To use a session fixture, import it into the test module or its conftest.py and list it in `__all__`.
"""

from __future__ import annotations

import json
import os
import secrets
import shutil
import subprocess
import urllib.request
import uuid
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from tests.support.node_process import ROOT
from tests.support.ports import free_ports
from tests.support.programs.foreign_programs import START_SECONDS, accepts, running
from tests.support.tls import Authority
from tests.support.waiting import wait_until

INSTALLED = ROOT / ".cache" / "other-stores" / "bin"
REGION = "us-east-1"
_CEPH_CONFIGURATION = """
[global]
fsid = {fsid}
mon host = v2:127.0.0.1:{monitor_port}
public addr = 127.0.0.1
cluster addr = 127.0.0.1
ms bind msgr1 = false
ms mon client mode = crc
auth cluster required = none
auth service required = none
auth client required = none
run dir = {directory}
crash dir = {directory}
admin socket =
log file = {directory}/$name.log
mon cluster log to file = false
mon data = {directory}/mon
mon data avail crit = 0
osd data = {directory}/osd
osd objectstore = memstore
memstore device bytes = 4294967296
osd crush chooseleaf type = 0
osd pool default size = 1
osd pool default pg num = 4
osd pool default pgp num = 4
rgw data = {directory}
rgw frontends = beast endpoint=127.0.0.1:{port}
rgw thread pool size = 16
"""


@dataclass(frozen=True, slots=True)
class OtherStore:
    """A running store and a key that may do everything in it."""

    url: str
    access_key: str
    secret_key: str
    region: str = REGION
    pid: int | None = None

    def s3(self) -> Any:
        """Return a boto3 client that sends only the checksums that S3 requires, which every store accepts."""
        config = Config(
            s3={"addressing_style": "path"},
            signature_version="s3v4",
            retries={"total_max_attempts": 1},
            request_checksum_calculation="when_required",
            response_checksum_validation="when_required",
        )
        return boto3.client(
            "s3",
            endpoint_url=self.url,
            region_name=self.region,
            aws_access_key_id=self.access_key,
            aws_secret_access_key=self.secret_key,
            config=config,
        )

    def environment(self) -> dict[str, str]:
        """Return the variables that point `anvil` and `aws` at this store."""
        return {
            "AWS_ENDPOINT_URL": self.url,
            "AWS_REGION": self.region,
            "AWS_ACCESS_KEY_ID": self.access_key,
            "AWS_SECRET_ACCESS_KEY": self.secret_key,
            "AWS_EC2_METADATA_DISABLED": "true",
        }


def program(name: str) -> str:
    """Return the path of `minio`, `mc`, `weed` or `garage`, or skip the test."""
    found = shutil.which(name, path=f"{INSTALLED}:{os.environ['PATH']}")
    if found is None:
        pytest.skip(f"{name} is not installed: run `make other-stores`, which needs micromamba")
    return found


@contextmanager
def minio_server(
    directory: Path,
    settings: Mapping[str, str] | None = None,
    authority: Authority | None = None,
    *,
    drives: Sequence[str] = ("data",),
    executable: str = "",
    address: str = "127.0.0.1",
) -> Iterator[OtherStore]:
    """Run MinIO on `drives` in the directory, with versioning and object lock. `settings` are MINIO_* variables.

    With an authority, it serves only HTTPS.
    """
    [port] = free_ports(1)
    if authority is not None:
        certificates = directory / ".minio" / "certs"
        authority.issue(certificates, "localhost", address)
        (certificates / "tls.crt").rename(certificates / "public.crt")
        (certificates / "tls.key").rename(certificates / "private.key")
    environment = {
        "HOME": str(directory),
        "MINIO_ROOT_USER": "minio-admin",
        "MINIO_ROOT_PASSWORD": secrets.token_hex(16),
        "MINIO_BROWSER": "off",
        "MINIO_UPDATE": "off",
        "MINIO_CI_CD": "on",  # accepts a drive on the root file system and reserves less memory
        **(settings or {}),
    }
    url = f"{'https' if authority else 'http'}://{address}:{port}"
    store = OtherStore(url, environment["MINIO_ROOT_USER"], environment["MINIO_ROOT_PASSWORD"])
    command = [executable or program("minio"), "server", "--quiet", "--address", f"{address}:{port}"]
    command += [str(directory / each) for each in drives]
    with running(
        command, environment, directory / "minio.log", lambda: _answers(f"{store.url}/minio/health/cluster", authority)
    ) as server:
        yield replace(store, pid=server.pid)


@contextmanager
def seaweedfs_server(directory: Path, iceberg_port: int = 0) -> Iterator[OtherStore]:
    """Run SeaweedFS's master, volume server, filer and S3 gateway in one process."""
    names = [f"-{part}.port{kind}" for part in ("s3", "master", "volume", "filer") for kind in ("", ".grpc")]
    ports = free_ports(len(names))
    store = OtherStore(f"http://127.0.0.1:{ports[0]}", "seaweed-admin", secrets.token_hex(16))
    key = {"accessKey": store.access_key, "secretKey": store.secret_key}
    identity = {"name": "admin", "credentials": [key], "actions": ["Admin", "Read", "Write", "List", "Tagging"]}
    (directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
    command = [
        *(program("weed"), "server", "-s3", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", f"-dir={directory}"),
        *(f"{name}={port}" for name, port in zip(names, ports, strict=True)),
        *(
            f"-s3.config={directory / 's3.json'}",
            f"-s3.port.iceberg={iceberg_port}",
            "-master.telemetry=false",
            "-master.peers=none",
        ),
        *("-master.volumeSizeLimitMB=256", "-volume.max=1000", "-volume.preStopSeconds=0"),
    ]
    with running(command, {"HOME": str(directory)}, directory / "weed.log", lambda: accepts(ports[0])) as server:
        wait_until(lambda: _stores_objects(store), "SeaweedFS stores an object", pause_seconds=0.2)
        try:
            yield store
        finally:
            server.kill()  # a graceful shutdown takes many seconds


@contextmanager
def garage_server(directory: Path) -> Iterator[OtherStore]:
    """Run a Garage cluster of one node."""
    port, rpc_port = free_ports(2)
    store = OtherStore(f"http://127.0.0.1:{port}", f"GK{secrets.token_hex(12)}", secrets.token_hex(32))
    (directory / "garage.toml").write_text(
        f'metadata_dir = "{directory / "metadata"}"\ndata_dir = "{directory / "data"}"\n'
        f'db_engine = "sqlite"\nreplication_factor = 1\nrpc_secret = "{secrets.token_hex(32)}"\n'
        f'rpc_bind_addr = "127.0.0.1:{rpc_port}"\nrpc_public_addr = "127.0.0.1:{rpc_port}"\n'
        f'[s3_api]\ns3_region = "{REGION}"\napi_bind_addr = "127.0.0.1:{port}"\n'
    )
    garage = [program("garage"), "-c", str(directory / "garage.toml")]

    def run(*arguments: str) -> str:
        return subprocess.run([*garage, *arguments], capture_output=True, text=True, check=True).stdout

    log = directory / "garage.log"
    with running([*garage, "server"], {}, log, lambda: accepts(port) and accepts(rpc_port)) as server:
        run("layout", "assign", "--zone", "test", "--capacity", "10G", run("node", "id", "--quiet").partition("@")[0])
        run("layout", "apply", "--version", "1")
        run("key", "import", "--yes", store.access_key, store.secret_key)
        run("key", "allow", "--create-bucket", store.access_key)
        try:
            yield store
        finally:
            server.kill()  # a graceful shutdown waits for idle connections


@contextmanager
def ceph_server(directory: Path) -> Iterator[OtherStore]:
    """Run Ceph's RGW, a monitor, and an OSD that keeps its data in memory."""
    if not all(map(shutil.which, ("radosgw", "ceph-mon", "ceph-osd"))):
        pytest.skip("Ceph is not installed: apt-get install --no-install-recommends radosgw ceph-mon ceph-osd")
    port, monitor_port = free_ports(2)
    fsid, configuration = uuid.uuid4(), directory / "ceph.conf"
    configuration.write_text(
        _CEPH_CONFIGURATION.format(fsid=fsid, monitor_port=monitor_port, port=port, directory=directory)
    )
    environment = {"CEPH_CONF": str(configuration), "PATH": "/usr/bin:/bin"}
    store = OtherStore(f"http://127.0.0.1:{port}", "ceph-admin", secrets.token_hex(16))

    def run(*command: str | Path) -> None:
        done = subprocess.run(command, env=environment, capture_output=True, timeout=START_SECONDS, check=False)
        assert done.returncode == 0, done.stderr

    with ExitStack() as daemons:

        def start(*command: str, port: int = 0) -> None:
            log = directory / f"{command[0]}.out"
            daemon = daemons.enter_context(
                running([*command, "-f"], environment, log, lambda: not port or accepts(port))
            )
            daemons.callback(daemon.kill)  # A graceful shutdown of the OSD writes all its data to the drive.

        monitors = directory / "monmap"
        run("monmaptool", "--create", "--fsid", str(fsid), "--addv", "a", f"[v2:127.0.0.1:{monitor_port}]", monitors)
        run("ceph-mon", "--mkfs", "-i", "a", "--monmap", monitors)
        start("ceph-mon", "-i", "a", port=monitor_port)
        (directory / "osd").mkdir()
        run("ceph", "osd", "new", osd := str(uuid.uuid4()))
        run("ceph-osd", "--mkfs", "-i", "0", "--osd-uuid", osd)
        start("ceph-osd", "-i", "0")
        keys = (f"--access-key={store.access_key}", f"--secret-key={store.secret_key}")
        run("radosgw-admin", "user", "create", "--uid=admin", "--display-name=admin", *keys)
        start("radosgw", port=port)
        yield store


@pytest.fixture(scope="session")
def ceph(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OtherStore]:
    with ceph_server(tmp_path_factory.mktemp("ceph")) as store:
        yield store


@pytest.fixture(scope="session")
def minio(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OtherStore]:
    with minio_server(tmp_path_factory.mktemp("minio")) as store:
        yield store


@pytest.fixture(scope="session")
def seaweedfs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OtherStore]:
    with seaweedfs_server(tmp_path_factory.mktemp("seaweedfs")) as store:
        yield store


@pytest.fixture(scope="session")
def garage(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OtherStore]:
    with garage_server(tmp_path_factory.mktemp("garage")) as store:
        yield store


def _answers(url: str, authority: Authority | None) -> bool:
    https = urllib.request.HTTPSHandler(context=authority.client_context() if authority else None)
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({}), https).open(url, timeout=5):
            return True
    except OSError as error:
        getattr(error, "close", lambda: None)()  # an HTTPError holds its connection
        return False


def _stores_objects(store: OtherStore) -> bool:
    s3 = store.s3()
    try:
        if not s3.list_buckets()["Buckets"]:
            s3.create_bucket(Bucket="ready")
        s3.put_object(Bucket="ready", Key="probe", Body=bytes(4096))
    except BotoCoreError, ClientError:
        return False
    return True

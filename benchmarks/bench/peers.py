"""Starts other S3 servers for comparison, as single nodes or clusters, with their data in a temporary folder.

Telemetry and update checks are disabled, because they would contact other hosts.
"""

from __future__ import annotations

import argparse
import base64
import json
import os
import secrets
import shutil
import ssl
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from benchmarks.bench.signing import Signer
from benchmarks.bench.storage import Guarantees, Storage
from benchmarks.bench.target import Target, TargetRefused
from tests.support.cluster.namespace import Namespace
from tests.support.cluster.network import Host
from tests.support.node_process import ROOT
from tests.support.ports import free_ports

ACCESS_KEY, SECRET_KEY = "GK" + "be" * 12, "be" * 32
"""The credentials of every peer, in the format that Garage requires."""
INSTALLED = ROOT / ".cache" / "other-stores" / "bin"
LOOPBACK = "127.0.0.1"
PRIVATE_ADDRESS = "10.77.0.1"
"""The address of distributed MinIO, which rejects loopback. It exists only in a private network namespace."""
START_SECONDS = 60
POLL_SECONDS = 0.1
MINIO_USER = {
    "MINIO_ACCESS_KEY": ACCESS_KEY,
    "MINIO_SECRET_KEY": SECRET_KEY,
    "MINIO_ROOT_USER": ACCESS_KEY,
    "MINIO_ROOT_PASSWORD": SECRET_KEY,
    "MINIO_BROWSER": "off",
    "MINIO_UPDATE": "off",
}


class PeerMissing(Exception):
    """The peer could not be started. The message gives the reason."""


@dataclass(frozen=True, slots=True)
class Start:
    """The command lines of a server's processes, their S3 ports, and their additional environment variables."""

    commands: list[list[str]]
    ports: list[int]
    environment: dict[str, str]
    storage: Storage
    first: tuple[list[str], ...] = ()
    """Commands to run before the processes start."""
    configure: Callable[[], None] | None = None
    """A function to call after the processes have started."""
    address: str = LOOPBACK
    tls: ssl.SSLContext | None = None
    hosts: Sequence[Host] = ()
    """The host of each process, if they differ. Clients then use only the first, from the caller's network."""


@dataclass(frozen=True, slots=True)
class Peer:
    name: str
    program: str
    start: Callable[[str, Path, int], Start]
    """Builds the commands from the program's path, an empty folder and the number of nodes."""


def start_minio(
    program: str,
    folder: Path,
    nodes: int,
    *,
    encrypted: bool = False,
    drives_per_node: int = 1,
    max_parity: int = 2,
    hosts: Sequence[Host] = (),
) -> Start:
    ports = free_ports(nodes)
    addresses = [host.address for host in hosts] or [LOOPBACK if nodes == 1 else PRIVATE_ADDRESS] * nodes
    endpoints = [f"{address}:{port}" for address, port in zip(addresses, ports, strict=True)]
    if nodes == 1:
        drives = [f"{folder}/drive{number}" for number in range(6)]
    else:
        drives = [f"http://{each}{folder}/drive{number}" for number, each in enumerate(endpoints * drives_per_node)]
    parity = min(max_parity, len(drives) // 2)
    data = len(drives) - parity
    # Newer releases reject folders on the root drive. With this threshold, no real drive counts as the root drive.
    options = {"MINIO_STORAGE_CLASS_STANDARD": f"EC:{parity}", "MINIO_ROOTDRIVE_THRESHOLD_SIZE": "1MiB"}
    if encrypted:
        key = base64.b64encode(os.urandom(32)).decode()
        options |= {"MINIO_KMS_SECRET_KEY": f"bench:{key}", "MINIO_KMS_AUTO_ENCRYPTION": "on"}
    server = [program, "--config-dir", str(folder / "config"), "server", "--quiet", "--address"]
    claimed = Guarantees(encrypted=encrypted, expansion=len(drives) / data, synced=True)
    storage = Storage(folder, "drive*/**/part.*", claimed, f"{data}+{parity}")
    commands = [[*server, endpoint, *drives] for endpoint in endpoints]
    return Start(commands, ports, MINIO_USER | options, storage, address=addresses[0], hosts=hosts)


def start_garage(program: str, folder: Path, nodes: int, *, hosts: Sequence[Host] = ()) -> Start:
    ports, copies, secret = free_ports(2 * nodes), min(nodes, 3), secrets.token_hex(32)
    members, addresses = [], [host.address for host in hosts] or [LOOPBACK] * nodes
    for number, address in enumerate(addresses):
        configuration, rpc = folder / f"garage{number}.toml", f"{address}:{ports[nodes + number]}"
        configuration.write_text(
            f'metadata_dir = "{folder}/metadata{number}"\ndata_dir = "{folder}/data{number}"\n'
            f'db_engine = "lmdb"\nmetadata_fsync = true\ndata_fsync = true\nreplication_factor = {copies}\n'
            f'rpc_secret = "{secret}"\nrpc_bind_addr = "{rpc}"\nrpc_public_addr = "{rpc}"\n'
            f'[s3_api]\ns3_region = "us-east-1"\napi_bind_addr = "{address}:{ports[number]}"\n'
        )
        members.append([program, "-c", str(configuration)])
    claimed = Guarantees(encrypted=False, expansion=copies, synced=True)
    storage = Storage(folder, "data*/??/??/*", claimed, f"replication factor {copies}, LMDB")
    commands = [[*member, "server"] for member in members]
    join, environment = partial(_join_garage, members), {"RUST_LOG": "warn"}
    return Start(commands, ports[:nodes], environment, storage, configure=join, address=addresses[0], hosts=hosts)


def _join_garage(members: list[list[str]]) -> None:
    """Connect the nodes, give them equal shares of the data, and create the access key."""
    first = members[0]
    addresses = [_retry([*member, "node", "id", "--quiet"]) for member in members]
    for number, member in enumerate(members):
        for address in addresses[:number]:
            _retry([*member, "node", "connect", address])
    for number, address in enumerate(addresses):
        _retry([*first, "layout", "assign", "--zone", f"zone{number}", "--capacity", "100G", address.partition("@")[0]])
    _retry([*first, "layout", "apply", "--version", "1"])
    _retry([*first, "key", "import", "--yes", ACCESS_KEY, SECRET_KEY])
    _retry([*first, "key", "allow", "--create-bucket", ACCESS_KEY])


def _retry(command: list[str]) -> str:
    """Run an administration command until the starting server accepts it, and return its output."""
    deadline = time.monotonic() + START_SECONDS
    while (
        result := subprocess.run(command, env=_environment(), capture_output=True, text=True, check=False)
    ).returncode:
        if time.monotonic() > deadline:
            raise PeerMissing(f"its setup failed with status {result.returncode}: {result.stderr[-400:]}")
        time.sleep(POLL_SECONDS)
    return result.stdout.strip()


def _environment() -> dict[str, str]:
    """Return this process's environment without the settings of other stores."""
    prefixes = ("AWS_", "MINIO_", "GARAGE_", "WEED_")
    return {name: value for name, value in os.environ.items() if not name.startswith(prefixes)}


def _juicefs(program: str, folder: Path, nodes: int) -> Start:
    if nodes > 1:
        raise PeerMissing("the benchmark runs JuiceFS only as a single node")
    port, metrics = free_ports(2)
    database = f"sqlite3://{folder}/metadata.db"
    make = [program, "--no-agent", "format", "--storage", "file", "--bucket", f"{folder}/blocks/", "--trash-days", "0"]
    serve = [program, "--no-agent", "gateway", "--multi-buckets", "--keep-etag", "--no-usage-report", "--no-banner"]
    serve += ["--cache-size", "0", "--cache-dir", f"{folder}/cache", "--log", f"{folder}/gateway.log"]
    serve += ["--metrics", f"127.0.0.1:{metrics}", database, f"127.0.0.1:{port}"]
    claimed = Guarantees(encrypted=False, expansion=1, synced=None)
    storage = Storage(folder, "blocks/bench/chunks/**/*", claimed, "one copy in files, metadata in SQLite")
    return Start([serve], [port], MINIO_USER, storage, first=([*make, database, "bench"],))


def _seaweedfs(program: str, folder: Path, nodes: int) -> Start:
    port, *ports = free_ports(8 + 2 * nodes)
    copies = min(nodes, 3)
    users = folder / "users.json"
    key = {"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}
    admin = {"name": "benchmark", "credentials": [key], "actions": ["Admin", "Read", "Write", "List"]}
    users.write_text(json.dumps({"identities": [admin]}))
    (folder / "data").mkdir()
    command = [program, "server", f"-dir={folder}/data", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-volume.max=100"]
    command += ["-master.telemetry=false", "-filer", "-s3", f"-s3.config={users}", f"-s3.port={port}"]
    command += ["-s3.port.iceberg=0", "-master.peers=none", "-volume.preStopSeconds=0"]
    usage = subprocess.run([program, "server", "-h"], capture_output=True, text=True, check=False)
    if "-s3.port.lance" in usage.stdout + usage.stderr:  # Older versions reject this flag.
        command.append("-s3.port.lance=0")
    command += [f"-{part}.localSocket={folder}/{part}.sock" for part in ("filer", "s3")]
    names = ["master.port", "volume.port", "filer.port"]
    names += [f"{name}.grpc" for name in (*names, "s3.port")]
    assigned = {name: ports.pop() for name in names}
    command += [f"-{name}={number}" for name, number in assigned.items()]
    commands = [[*command, f"-master.defaultReplication=00{copies - 1}"]]
    master = f"{LOOPBACK}:{assigned['master.port']}.{assigned['master.port.grpc']}"
    for number in range(1, nodes):
        (folder / f"data{number}").mkdir()
        volume = [program, "volume", f"-dir={folder}/data{number}", f"-ip={LOOPBACK}", f"-ip.bind={LOOPBACK}"]
        commands.append(
            [*volume, "-max=100", f"-mserver={master}", f"-port={ports.pop()}", f"-port.grpc={ports.pop()}"]
        )
    claimed = Guarantees(encrypted=False, expansion=copies, synced=False)
    description = f"replication factor {copies}, one master, filer and S3 gateway"
    return Start(commands, [port], {}, Storage(folder, "data*/*.dat", claimed, description, shared_files=True))


PEERS = {
    peer.name: peer
    for peer in (
        Peer("minio", "minio", start_minio),
        Peer("juicefs", "juicefs", _juicefs),
        Peer("seaweedfs", "weed", _seaweedfs),
        Peer("minio-encrypted", "minio", partial(start_minio, encrypted=True)),
        Peer("garage", "garage", start_garage),
    )
}
HELP = f"also start these: {','.join(PEERS)}, each from PATH, from `make other-stores`, or as NAME=/path/to/program"


def parse_peers(text: str) -> dict[Peer, str]:
    """Parse `--peers` into a mapping from each peer to its executable."""
    asked = {}
    for one in text.split(","):
        name, _, program = one.partition("=")
        if name not in PEERS:
            raise argparse.ArgumentTypeError(
                f"{name!r} is not a peer that can be started; choose from {','.join(PEERS)}"
            )
        asked[PEERS[name]] = program or PEERS[name].program
    return asked


@contextmanager
def running_peer(peer: Peer, program: str, folder: Path, nodes: int = 1) -> Iterator[Target]:
    """Start a peer with its data in `folder`, which must not exist, and yield it once it is ready."""
    found = shutil.which(program) or shutil.which(program, path=INSTALLED)
    if not found:
        raise PeerMissing(
            f"no command {program!r}: run `make other-stores`, put it on PATH, or pass {peer.name}=/path/to/program"
        )
    folder.mkdir(parents=True)
    with ExitStack() as stack:
        stack.callback(shutil.rmtree, folder, ignore_errors=True)
        start = peer.start(str(Path(found).resolve()), folder, nodes)
        signer = Signer(ACCESS_KEY, SECRET_KEY, "us-east-1")
        target = Target(peer.name, start.address, start.ports[0], signer, "bench", disposable=True)
        target.more_ports, target.storage = () if start.hosts else tuple(start.ports[1:]), start.storage
        target.tls = start.tls
        if start.address != LOOPBACK and not start.hosts:
            target.network = _private_network(start.address, stack).entered
        log = folder / "log"
        environment = _environment() | {"HOME": str(folder), "TMPDIR": str(folder)} | start.environment
        processes = []
        with log.open("wb") as output, target.network():
            for command in start.first:
                made = subprocess.run(command, cwd=folder, env=environment, stdout=output, stderr=output, check=False)
                if made.returncode:
                    raise PeerMissing(f"{Path(command[0]).name} ended with {made.returncode}: {_end_of(log)}")
            for number, command in enumerate(start.commands):
                with start.hosts[number].entered() if start.hosts else nullcontext():
                    process = subprocess.Popen(
                        command, cwd=folder, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output
                    )
                processes.append(stack.enter_context(process))
                stack.callback(process.kill)  # The data is discarded, and a graceful shutdown takes many seconds.
        target.pids = {process.pid for process in processes}
        if start.configure:
            start.configure()
        for number, port in enumerate(start.ports):
            address = start.hosts[number].address if start.hosts else start.address
            _wait_until_it_serves(replace(target, address=address, port=port), processes, log)
        yield target


def _private_network(address: str, stack: ExitStack) -> Namespace:
    try:
        namespace = Namespace()
        stack.callback(namespace.close)
        namespace.run("ip", "address", "add", f"{address}/32", "dev", "lo")
    except (OSError, subprocess.CalledProcessError) as error:
        raise PeerMissing(f"it needs a network namespace ({error}): install iproute2 and run as root") from error
    return namespace


def _wait_until_it_serves(target: Target, processes: list[subprocess.Popen[bytes]], log: Path) -> None:
    """Wait until an upload succeeds. Some servers accept requests before all their components are ready."""
    said = ""
    deadline = time.monotonic() + START_SECONDS
    while time.monotonic() < deadline:
        for process in processes:
            if process.poll() is not None:
                raise PeerMissing(f"ended with {process.returncode}: {_end_of(log)}")
        try:
            target.make_bucket()
            status, answer = target.call("PUT", "first", body=b"first")
            if status == 200:
                return
            said = f"{status} {answer[:200]!r}"
        except TargetRefused as problem:
            said = str(problem)
        time.sleep(POLL_SECONDS)
    raise PeerMissing(f"took no request within {START_SECONDS} s: {said}; {_end_of(log)}")


def _end_of(log: Path) -> str:
    return " ".join(log.read_text(errors="replace")[-400:].split())

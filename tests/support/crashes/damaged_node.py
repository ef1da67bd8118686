"""A node with six stores and a client that continuously reads all its objects.

Tests damage files, drives and mounts while the node runs, and inspect it with its administration commands.
"""

from __future__ import annotations

import hashlib
import json
import os
import random
import signal
import subprocess
import sys
import threading
import urllib.request
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import boto3
import psycopg
from botocore.config import Config
from botocore.exceptions import ClientError
from prometheus_client.parser import text_string_to_metric_families

from anvil_durability.databases.postgres import REGIONAL_DATABASE, running_socket_dir, socket_url
from tests.support.node_process import ROOT, RunningNode, is_alive, running_node
from tests.support.process_tree import children_of, name_of
from tests.support.waiting import wait_until

STORES = 6
COMMAND_SECONDS = 240
INLINE = 64 << 10
MIB = 1 << 20
SIZES = (0, 1, 700, INLINE, INLINE + 1, 200_000, MIB - 1, MIB, MIB + 1, 3 * MIB + 12_345)
PART = 5 * MIB
READ_PAUSE_SECONDS = 0.05
"""Without a pause, the background reader takes a core from the repair that the test is waiting for."""

OPTIONS: Mapping[str, str] = {
    # Only what a test asks for is looked at, so that it knows what found the damage.
    "SCRUB_INTERVAL_SECONDS": "86400",
    "SCRUB_BYTES_PER_SECOND": "500MiB",
    "DELETE_GRACE_SECONDS": "0",
}


@dataclass
class DamagedNode:
    process: RunningNode
    bucket: str
    versioned: str
    expected: dict[tuple[str, str, str], str] = field(default_factory=dict)
    """SHA-256 by (bucket, key, version id)."""

    def s3(self) -> Any:
        return boto3.client(
            "s3",
            endpoint_url=self.process.url,
            region_name=self.process.region,
            aws_access_key_id=self.process.access_key,
            aws_secret_access_key=self.process.secret_key,
            config=Config(
                s3={"addressing_style": "path"},
                retries={"total_max_attempts": 1},
                connect_timeout=10,
                read_timeout=30,
            ),
        )

    def store(self, number: int) -> Path:
        """Of a fresh node: stores are numbered in the order of their paths."""
        return self.process.storage[number - 1]

    def shards(self, number: int) -> list[Path]:
        return sorted(self.store(number).glob("shards/*/*/*.*"))

    def put(self, key: str, data: bytes, *, bucket: str = "") -> None:
        bucket = bucket or self.bucket
        made = self.s3().put_object(Bucket=bucket, Key=key, Body=data)
        self.expected[bucket, key, made.get("VersionId", "")] = hashlib.sha256(data).hexdigest()

    def put_parts(self, key: str, sizes: list[int]) -> None:
        s3 = self.s3()
        upload = s3.create_multipart_upload(Bucket=self.bucket, Key=key)["UploadId"]
        whole = hashlib.sha256()
        parts = []
        for number, size in enumerate(sizes, 1):
            data = random.Random(f"{key}/{number}").randbytes(size)
            whole.update(data)
            etag = s3.upload_part(Bucket=self.bucket, Key=key, UploadId=upload, PartNumber=number, Body=data)["ETag"]
            parts.append({"PartNumber": number, "ETag": etag})
        s3.complete_multipart_upload(Bucket=self.bucket, Key=key, UploadId=upload, MultipartUpload={"Parts": parts})
        self.expected[self.bucket, key, ""] = whole.hexdigest()

    def fill(self) -> None:
        """Objects of every kind: inline, of one segment and of several, in parts, versions, an upload in progress."""
        for size in SIZES:
            self.put(f"size-{size}", random.Random(size).randbytes(size))
            self.put("versions", random.Random(f"v{size}").randbytes(size), bucket=self.versioned)
        self.put_parts("parts", [PART, PART + 1, 123])
        s3 = self.s3()
        upload = s3.create_multipart_upload(Bucket=self.bucket, Key="pending")["UploadId"]
        s3.upload_part(Bucket=self.bucket, Key="pending", UploadId=upload, PartNumber=1, Body=b"p" * MIB)

    def read(self, name: tuple[str, str, str], s3: Any = None) -> str:
        """What is wrong with reading one object; "" where it came back as it was put."""
        bucket, key, version = name
        wanted = {"Bucket": bucket, "Key": key, **({"VersionId": version} if version else {})}
        try:
            body = (s3 or self.s3()).get_object(**wanted)["Body"].read()
        except Exception as error:
            return f"{name}: {error!r}"
        return "" if hashlib.sha256(body).hexdigest() == self.expected[name] else f"{name}: other bytes"

    def read_all(self) -> None:
        s3 = self.s3()
        wrong = [fault for name in self.expected if (fault := self.read(name, s3))]
        assert wrong == []

    @contextmanager
    def read_throughout(self) -> Iterator[None]:
        """Read every object repeatedly during the block, and fail for any error or wrong byte."""
        stop = threading.Event()
        faults: list[str] = []
        rounds = 0

        def reader() -> None:
            nonlocal rounds
            s3 = self.s3()
            while not stop.is_set() and not faults:
                for name in list(self.expected):
                    if fault := self.read(name, s3):
                        faults.append(fault)
                    stop.wait(READ_PAUSE_SECONDS)
                rounds += 1

        thread = threading.Thread(target=reader)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()
        assert faults == []
        assert rounds > 0

    def command(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        """As an operator types it after `anvil`."""
        return subprocess.run(
            [sys.executable, str(ROOT / "manage.py"), *arguments],
            cwd=ROOT,
            env={**self.process.environment},
            capture_output=True,
            text=True,
            check=False,
            timeout=COMMAND_SECONDS,
        )

    def verify(self, *arguments: str) -> int:
        """The exit status."""
        done = self.command("verify", *arguments)
        assert done.returncode in (0, 1), done.stderr
        assert "Traceback" not in done.stderr
        return done.returncode

    def verified(self, *arguments: str) -> dict[str, Any]:
        """Return the report of `anvil verify`."""
        report: dict[str, Any] = json.loads(self.command("verify", "--format", "json", *arguments).stdout)
        return report

    def repair(self, *arguments: str) -> None:
        done = self.command("repair", "run", "--wait", *arguments)
        assert done.returncode == 0, f"{done.stdout}\n{done.stderr}"

    def metric(self, name: str, **labels: str) -> float:
        """The sum of all samples of that name and those labels."""
        with urllib.request.urlopen(f"{self.process.url}/metrics", timeout=60) as reply:
            text = reply.read().decode()
        return sum(
            sample.value
            for family in text_string_to_metric_families(text)
            for sample in family.samples
            if sample.name == name and labels.items() <= sample.labels.items()
        )

    @contextmanager
    def unrepaired(self) -> Iterator[None]:
        """Nothing is repaired inside the block: the background process is stopped, between its transactions, so that
        nobody waits for what it has locked."""
        steward = self.child("steward")
        wait_until(lambda: self._stops_idle(steward), "the background process is between transactions")
        try:
            yield
        finally:
            os.kill(steward, signal.SIGCONT)

    def _stops_idle(self, pid: int) -> bool:
        """Stops the process; where that left a transaction standing, lets it go on again."""
        os.kill(pid, signal.SIGSTOP)
        socket_dir = running_socket_dir(self.store(1) / "postgres")
        assert socket_dir is not None
        with psycopg.connect(socket_url(socket_dir, REGIONAL_DATABASE), autocommit=True) as connection:
            # What was under way in the server ends, and shows then whether its transaction does.
            connection.execute("SELECT pg_sleep(0.3)")
            standing = connection.execute(
                "SELECT 1 FROM pg_stat_activity"
                " WHERE state LIKE 'idle in transaction%' AND clock_timestamp() - state_change > interval '0.1 s'"
            ).fetchone()
        if standing:
            os.kill(pid, signal.SIGCONT)
        return not standing

    def child(self, name: str) -> int:
        """Wait for a living child of this name, and return its PID. A hung drive can keep a killed one listed."""

        def find() -> int:
            for child in children_of(self.process.pid):
                if name_of(child).startswith(f"anvil-{name}") and is_alive(child):
                    return child
            return 0

        return int(wait_until(find, f"the node has the child {name}"))


@contextmanager
def damaged_node(directory: Path, *, options: Mapping[str, str] | None = None) -> Iterator[DamagedNode]:
    """Not filled yet."""
    with running_node(directory, stores=STORES, workers=2, options={**OPTIONS, **(options or {})}) as process:
        node = DamagedNode(process, "plain", "versioned")
        s3 = node.s3()
        for bucket in (node.bucket, node.versioned):
            s3.create_bucket(Bucket=bucket)
        s3.put_bucket_versioning(Bucket=node.versioned, VersioningConfiguration={"Status": "Enabled"})
        yield node


def status_of(call: Callable[[], Any]) -> int:
    """The HTTP status that a boto3 call ends in."""
    try:
        return int(call()["ResponseMetadata"]["HTTPStatusCode"])
    except ClientError as error:
        return int(error.response["ResponseMetadata"]["HTTPStatusCode"])


def can_mount() -> bool:
    """Whether this process may mount file systems: tried, not guessed."""
    if os.geteuid() != 0:
        return False
    done = subprocess.run(["unshare", "-m", "mount", "-t", "tmpfs", "tmpfs", "/mnt"], capture_output=True, check=False)
    return done.returncode == 0


@contextmanager
def small_drive(directory: Path, *, mib: int) -> Iterator[None]:
    """A file system of its own at `directory`."""
    directory.mkdir(parents=True, exist_ok=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={mib}m,mode=700", "tmpfs", str(directory)], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", str(directory)], check=True)

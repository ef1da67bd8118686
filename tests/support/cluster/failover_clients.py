"""Clients with default settings that keep working on a surviving node, and record their pauses and errors."""

from __future__ import annotations

import itertools
import os
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import boto3

from tests.support.cluster.production import ClusterMachine, ProductionCluster
from tests.support.cluster.register_clients import BUCKET, MORE_BYTES
from tests.support.programs.clients import VENV
from tests.support.programs.other_stores import program
from tests.support.requests.client_threads import ClientThreads
from tests.support.waiting import wait_until

Actions = Mapping[str, Callable[[], object]]


class Repeater(ClientThreads):
    def __init__(self, action: Callable[[], object]) -> None:
        super().__init__("", 1)
        self._action = action
        self.durations: list[float] = []

    def _work(self, seed: str) -> None:
        while not self._stop.wait(0.1):
            began = time.monotonic()
            try:
                self._action()
            except Exception as error:
                self.violations.append(repr(error))
            self.durations.append(time.monotonic() - began)


@contextmanager
def repeating(actions: Actions) -> Iterator[dict[str, Repeater]]:
    """Repeat each action during the block, and require that none of them fails."""
    clients = {name: Repeater(action) for name, action in actions.items()}
    with ExitStack() as stack:
        for client in clients.values():
            client.start()
            stack.callback(client.stop)
        wait_until(lambda: all(client.durations for client in clients.values()), "all clients work")
        yield clients
    errors = {name: client.violations for name, client in clients.items() if client.violations}
    assert not errors, errors


def default_boto3(cluster: ProductionCluster, machine: ClusterMachine) -> Any:
    app = cluster.app(machine)
    keys = {"aws_access_key_id": app.access_key, "aws_secret_access_key": app.secret_key}
    return boto3.client("s3", "us-east-1", endpoint_url=app.url, verify=str(cluster.authority.file), **keys)


def small_requests(cluster: ProductionCluster, machine: ClusterMachine) -> Actions:
    """Return a writer of a counter with shards, and a reader that requires a current value."""
    s3, numbers, seen = default_boto3(cluster, machine), itertools.count(), {"written": 0, "read": 0}
    counter = {"Bucket": BUCKET, "Key": f"counter-{time.time_ns()}"}

    def write() -> None:
        number = next(numbers)
        s3.put_object(**counter, Body=str(number).ljust(MORE_BYTES))
        seen["written"] = number

    def read() -> None:
        least, seen["read"] = max(seen.values()), int(s3.get_object(**counter)["Body"].read())
        assert seen["read"] >= least, f"read {seen['read']} after {least}"

    write()
    return {f"reads on {machine.host.name}": read, f"writes on {machine.host.name}": write}


def large_uploads(cluster: ProductionCluster, machine: ClusterMachine, file: Path) -> Actions:
    """Return an upload of the file for each program, to a key with the program's name."""
    app, authority = cluster.app(machine), str(cluster.authority.file)
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(file.parent),
        "SSL_CERT_FILE": authority,
        "AWS_ACCESS_KEY_ID": app.access_key,
        "AWS_SECRET_ACCESS_KEY": app.secret_key,
        "AWS_DEFAULT_REGION": "us-east-1",
        "AWS_EC2_METADATA_DISABLED": "true",
        "MC_HOST_anvil": app.url.replace("://", f"://{app.access_key}:{app.secret_key}@"),
        "RCLONE_S3_PROVIDER": "Other",
        "RCLONE_S3_ENV_AUTH": "true",
        "RCLONE_S3_ENDPOINT": app.url,
    }

    def run(*command: str | Path) -> None:
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False, timeout=300)
        assert done.returncode == 0 and "error" not in done.stderr.lower(), done.stderr

    aws = VENV / "bin/aws", f"--endpoint-url={app.url}", f"--ca-bundle={authority}"
    return {
        "aws": partial(run, *aws, "s3", "cp", file, f"s3://{BUCKET}/aws"),
        "mc": partial(run, program("mc"), "cp", file, f"anvil/{BUCKET}/mc"),
        "rclone": partial(run, VENV / "bin/rclone", "copyto", "--ignore-times", file, f":s3:{BUCKET}/rclone"),
        "boto3": partial(default_boto3(cluster, machine).upload_file, str(file), BUCKET, "boto3"),
    }

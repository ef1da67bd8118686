"""MinIO's client follows the changes of one bucket and of all buckets."""

from __future__ import annotations

import os
import subprocess
import uuid
from pathlib import Path

import pytest

from tests.support.programs.other_stores import program
from tests.support.s3_node import S3Node
from tests.support.waiting import wait_until

KEYS = ("plain.txt", "my report.txt", "Müller.txt", "a+b.txt", "day=2026-12-26/x.txt")


@pytest.mark.parametrize("all_buckets", [False, True])
def test_mirror_copies_every_new_key(s3_node: S3Node, tmp_path: Path, all_buckets: bool) -> None:
    app, bucket, target = s3_node.other, f"mirror-{uuid.uuid4().hex[:8]}", tmp_path / "target"
    s3, folder = app.s3(), target / bucket if all_buckets else target
    s3.create_bucket(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key="before", Body=b"x")
    target.mkdir()
    host = app.url.replace("://", f"://{app.access_key}:{app.secret_key}@")
    environment = {"PATH": os.environ["PATH"], "MC_CONFIG_DIR": str(tmp_path / "mc"), "MC_HOST_a": host}
    command = [program("mc"), "--quiet", "mirror", "--watch", "a" if all_buckets else f"a/{bucket}", str(target)]

    def is_watching() -> bool:
        """mc opens its watch concurrently with its first pass, and does not report when it is open."""
        s3.put_object(Bucket=bucket, Key="probe", Body=b"x")
        return (folder / "probe").exists()

    with subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL) as mirror:
        try:
            wait_until((folder / "before").exists, "the first pass copied the bucket")
            wait_until(is_watching, "the watch is open")
            for key in KEYS:
                s3.put_object(Bucket=bucket, Key=key, Body=b"x")
            wait_until(lambda: all((folder / key).exists() for key in KEYS), "the watch copied every key")
        finally:
            mirror.kill()

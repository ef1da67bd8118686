"""The files in the working directory of every script."""

from __future__ import annotations

import gzip
import io
import json
import os
import zipfile
from pathlib import Path

from tests.support.identities import allow, document

TREE = {"a.txt": b"one\ntwo\nthree\n", "dir/b ü+.txt": b"b" * 2000, "dir/sub/c.log": b""}
BIG = bytes(range(256)) * (4096 * 5 + 1)
"""Content that needs two parts of the minimum size."""
_CSV = b"name,age\nann,30\nbob,41\n"
_MODIFIED = 1_600_000_000


def write_files(folder: Path, bucket: str) -> None:
    objects = [f"arn:aws:s3:::{bucket}/*"]
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as writer:
        writer.writestr(zipfile.ZipInfo("inner.txt"), "inner\n")
    replication = {"Status": "Enabled", "Destination": {"Bucket": f"arn:aws:s3:::{bucket}-2"}}
    files: dict[str, str | bytes] = {
        **{f"tree/{key}": content for key, content in TREE.items()},
        "f.txt": "content\n",
        "big": BIG,
        "files.zip": archive.getvalue(),
        "people.csv": _CSV,
        "people.csv.gz": gzip.compress(_CSV, mtime=0),
        "people.json": '{"name":"ann","age":30}\n{"name":"bob","age":41}\n',
        "keys": f"s/{bucket}/a.txt\n",
        "job.yaml": "expire:\n  apiVersion: v1\n",
        "writing.json": document(allow("s3:GetObject", "s3:PutObject", "s3:ListBucket", resource=objects)),
        "reading.json": document(allow("s3:GetObject", resource=objects)),
        "public.json": document(allow("s3:GetObject", resource=objects) | {"Principal": {"AWS": ["*"]}}),
        "lifecycle.json": json.dumps({"Rules": [{"ID": "old", "Status": "Enabled", "Expiration": {"Days": 90}}]}),
        "replication.json": json.dumps({"Rules": [replication]}),
        "cors.xml": "<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin>"
        "<AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>",
    }
    for name, content in files.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        os.utime(path, (_MODIFIED, _MODIFIED))

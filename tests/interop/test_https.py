"""Real clients against a node that terminates TLS with a certificate of a private authority.

`INTEROP_TLS=1` also runs the other clients' own tests over HTTPS.
"""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from anvil.client import Client
from tests.support.node_process import PRESENT
from tests.support.programs.clients import ClientFailed, Clients
from tests.support.programs.other_stores import program
from tests.support.tls import TlsNode, tls_node

pytestmark = pytest.mark.long

__all__ = ["tls_node"]

CONTENT = os.urandom(1 << 20) * 20 + b"end"
ANVIL = " ".join(PRESENT.command())
SCRIPTS = {
    "aws": "export AWS_CA_BUNDLE=$CA; aws s3 cp --quiet up s3://$BUCKET/k; aws s3 cp --quiet s3://$BUCKET/k down",
    "rclone": "export RCLONE_CA_CERT=$CA; rclone copyto up anvil:$BUCKET/k; rclone copyto anvil:$BUCKET/k down",
    "mc": """
        mkdir -p ~/.mc/certs/CAs; cp $CA ~/.mc/certs/CAs/
        $MC alias set a $AWS_ENDPOINT_URL $AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY
        $MC cp --quiet up a/$BUCKET/k; $MC cp --quiet a/$BUCKET/k down
    """,
    "anvil": f"export AWS_CA_BUNDLE=$CA; {ANVIL} cp up s3://$BUCKET/k; {ANVIL} cp s3://$BUCKET/k down",
}


@pytest.fixture
def user(tls_node: TlsNode, tmp_path: Path) -> Clients:
    (tmp_path / "up").write_bytes(CONTENT)
    return Clients(tls_node.process.storage[0] / "credentials.env", tmp_path)


@pytest.mark.parametrize("name", SCRIPTS)
def test_a_command_uploads_and_downloads(tls_node: TlsNode, user: Clients, name: str) -> None:
    tls_node.s3().create_bucket(Bucket=f"by-{name}")
    mc = program("mc") if name == "mc" else ""
    user.shell(f"CA={tls_node.authority.file} BUCKET=by-{name} MC={mc}\n{SCRIPTS[name]}")
    assert (user.home / "down").read_bytes() == CONTENT


def test_boto3_uploads_with_trailing_checksums_and_grpc_reads_it(
    tls_node: TlsNode, user: Clients, monkeypatch: pytest.MonkeyPatch
) -> None:
    s3 = tls_node.s3()
    s3.create_bucket(Bucket="by-python")
    s3.upload_file(str(user.home / "up"), "by-python", "s3")
    monkeypatch.setenv("AWS_CA_BUNDLE", str(tls_node.authority.file))
    with Client(tls_node.url, tls_node.process.access_key, tls_node.process.secret_key) as client:
        bucket = client.bucket("by-python")
        bucket.put("grpc", bucket.get("s3").read())
    assert s3.get_object(Bucket="by-python", Key="grpc")["Body"].read() == CONTENT


def test_the_anvil_command_explains_an_unknown_authority(user: Clients) -> None:
    with pytest.raises(ClientFailed, match=r"is not trusted.*AWS_CA_BUNDLE"):
        user.shell(f"{ANVIL} ls")

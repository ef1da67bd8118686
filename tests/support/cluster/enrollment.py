"""Changes the certificates of cluster members, and connects to their S3 ports."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import timedelta
from typing import Any

from anvil_durability.cluster.certificates import CertificateAuthority, load_key
from anvil_durability.cluster.membership import ClusterFiles, require_membership
from anvil_durability.durable_files import write_private
from tests.support.s3_node import App

EXPIRED = timedelta(minutes=-30)


def reissue(member: ClusterFiles, authority: ClusterFiles, lifetime: timedelta) -> None:
    """Replace a member's certificate with one that expires after `lifetime`."""
    node, key = require_membership(member.layout).node, load_key(member.key).public_key()
    write_private(member.certificate, CertificateAuthority.load(authority).issue(node, key, lifetime))


def s3_client(port: int, credentials: Mapping[str, str]) -> Any:
    return app_at(port, credentials).s3()


def app_at(port: int, credentials: Mapping[str, str]) -> App:
    keys = credentials["AWS_ACCESS_KEY_ID"], credentials["AWS_SECRET_ACCESS_KEY"]
    return App(f"http://127.0.0.1:{port}", credentials["AWS_REGION"], *keys)

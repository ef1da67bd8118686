"""The arguments and the output that the commands for tiers share."""

from __future__ import annotations

from argparse import ArgumentParser
from collections.abc import Mapping
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Any

from control.management.arguments import read_remote_secret

if TYPE_CHECKING:
    from dataplane.metadata.models import TierRow

TIER_COLUMNS = (
    "name",
    "url",
    "bucket",
    "prefix",
    "paused",
    "versions",
    "blobs",
    "bytes",
    "deleting",
    "missing",
    "state",
)


def add_tier_settings(parser: ArgumentParser, *, required: bool) -> None:
    parser.add_argument("--name", required=True, help="the storage class that the tier holds, such as COLD")
    parser.add_argument("--url", required=required, help="http://HOST:PORT or https://HOST")
    parser.add_argument("--bucket", required=required, help="an existing bucket without versioning")
    parser.add_argument("--prefix", help="a folder in that bucket")
    parser.add_argument("--remote-region", help="for signatures; a new tier has us-east-1")
    parser.add_argument("--remote-class", help="the storage class at the remote store, such as STANDARD_IA")
    parser.add_argument("--access-key", required=required)
    parser.add_argument(
        "--secret-key-file", type=Path, required=required, help="holds the secret key; - reads standard input"
    )


def tier_settings(options: Mapping[str, Any]) -> dict[str, str]:
    given = {name: options[name] for name in ("url", "bucket", "prefix", "remote_class", "access_key")}
    given["region"] = options["remote_region"]
    if options["secret_key_file"] is not None:
        given["secret_key"] = read_remote_secret(options["secret_key_file"])
    return {name: value for name, value in given.items() if value is not None}


def tier_row(tier: TierRow) -> dict[str, Any]:
    from control.services.destination_health import health_of
    from control.services.tiers import usage

    names = ("name", "url", "region", "bucket", "prefix", "remote_class", "access_key", "paused", "created_at")
    settings = {name: getattr(tier, name) for name in names}
    return settings | asdict(usage(tier)) | {"problem": tier.problem or None} | health_of(tier)._asdict()

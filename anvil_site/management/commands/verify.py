"""Verifies the redundancy of stored objects by reading their shard files."""

from __future__ import annotations

import os
from argparse import ArgumentParser, ArgumentTypeError
from typing import Any

from django.core.management.base import CommandError

from anvil_site.configuration import option_kinds
from anvil_site.configuration.option_sources import load_options
from anvil_site.management import verification
from control.management.arguments import add_limit
from control.management.output import EXIT_FAILURE, ControlCommand
from control.services.lookup import get_bucket
from dataplane.jobs.verify.verdicts import VerifyDepth
from dataplane.jobs.verify.verify import VerifiedBucket


class Command(ControlCommand):
    help = (
        "Verify that every object has all its shards, and that each is intact, by reading the shard files (like "
        "fsck). Exit 0 if all objects have full redundancy, 1 if some are degraded, lost or on an unreachable tier, "
        "or if a store is lost. Damaged shards are queued for repair, and `cluster status` reports the lost objects. "
        "Works while the node runs or is stopped."
    )

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument(
            "where", nargs="?", metavar="BUCKET[/PREFIX]", help="only this bucket, or keys of it; default: all buckets"
        )
        depth = parser.add_mutually_exclusive_group()
        depth.add_argument(
            "--quick",
            dest="depth",
            action="store_const",
            const=VerifyDepth.QUICK,
            default=VerifyDepth.FRAMES,
            help="check only existence, length and header of the shards; default: check every frame",
        )
        depth.add_argument(
            "--read",
            dest="depth",
            action="store_const",
            const=VerifyDepth.READ,
            help="also decode and decrypt every object and compare it with its hash, ETag and checksums",
        )
        parser.add_argument("--rate", type=_rate, help="rate limit in bytes per second (50MiB); default: none")
        add_limit(parser)

    def run(self, **given: Any) -> None:
        options = load_options(os.environ)
        scope = _resolve_scope(given["where"], options.region, given["depth"], given["rate"])
        report = verification.VerifyReport(self, given["format"], given["limit"])
        verification.verify_and_exit(options, verification.stores_to_verify(options), scope, report)


def _resolve_scope(where: str | None, region: str, depth: VerifyDepth, rate: int | None) -> verification.VerifyScope:
    """Resolve an optional BUCKET[/PREFIX] argument to the scope to verify.

    Raise `NoSuchBucket` for an unknown bucket, or `CommandError` if it is in another region.
    """
    if where is None:
        return verification.VerifyScope(verification.all_buckets(region), "", depth, rate)
    name, _, prefix = where.partition("/")
    bucket = get_bucket(name)
    if bucket.region.name != region and not (hasattr(bucket, "standby") and bucket.standby.region.name == region):
        raise CommandError(
            f"The bucket {name!r} is in the region {bucket.region.name!r}: verify it on a node there; this is "
            f"{region!r}.",
            returncode=EXIT_FAILURE,
        )
    return verification.VerifyScope(iter([[VerifiedBucket(bucket.pk, bucket.name)]]), prefix, depth, rate)


def _rate(text: str) -> int:
    """Parse the `--rate` argument into bytes per second."""
    try:
        value: int = option_kinds.size(1, 1 << 50).parse(text)
    except ValueError as error:
        raise ArgumentTypeError(f"{text!r} {error}") from None
    return value

"""Runs a command in the region whose database it needs, and prints its output here."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import aclosing
from typing import Any

from django.core.management.base import BaseCommand, CommandError

from control.deployment import get_deployment, get_deployment_or_none
from control.global_copy.link import LINK
from control.models import Bucket
from control.other_regions import OtherRegions, RegionUnavailable
from control.services.topology import regions
from dataplane.errors import InvalidArgument, Unavailable


def other_region(name: str | None) -> str | None:
    """Return the present name of a region that a user has named, or None for this node's. It must have a node."""
    if name is None or name == get_deployment().regional.region:
        return None
    if (region := regions.find(name)) is None:
        raise InvalidArgument("region", name, "there is no such region. `anvil admin regions list` shows them.")
    if region.name == get_deployment().regional.region:
        return None
    if advice := regions.missing_node_advice(region.name):
        raise InvalidArgument("region", name, advice)
    return region.name


def region_of(bucket: str | None) -> str | None:
    """Return the region of a bucket, or None if it is this node's or there is no such bucket."""
    if not bucket or (deployment := get_deployment_or_none()) is None:
        return None
    rows = Bucket.objects.filter(name=bucket).exclude(region__name=deployment.regional.region)
    return rows.values_list("region__name", flat=True).first()


def forward(command: BaseCommand, name: str, region: str, options: Mapping[str, Any], *, is_optional: bool) -> bool:
    """Run the command in another region, and return whether it has run. Raises `CommandError` if it has failed.

    A command that `is_optional` there can answer here too, if less exactly.
    """
    if is_optional and LINK.is_cut_off:
        return False
    import asyncio  # noqa: PLC0415 - most commands stay in their region

    try:
        others = get_deployment().call_regions()
        result = asyncio.run(_print_output(command, others, region, {"command": name, "options": options}))
    except KeyboardInterrupt:
        if _modifies(options):
            command.stderr.write(
                f"anvil: The command was running in the region {region!r}, which stops it once it notices. It may have "
                "made its changes by then, so check that."
            )
        raise
    except (Unavailable, CommandError) as error:  # The server key may be unavailable too.
        if is_optional:
            command.stderr.write(f"anvil: warning: What only the bucket's region knows may be missing. {error}")
            return False
        is_unsure = isinstance(error, RegionUnavailable) and error.may_have_run and _modifies(options)
        advice = " The change may have been made, so check that first." if is_unsure else ""
        raise CommandError(f"{error}{advice}") from error
    if result["status"]:
        raise CommandError(result["message"], returncode=result["status"])
    return True


def _modifies(options: Mapping[str, Any]) -> bool:
    return "reason" in options and not options.get("dry_run") and not options.get("check")


async def _print_output(
    command: BaseCommand, others: OtherRegions, region: str, request: Mapping[str, Any]
) -> Mapping[str, Any]:
    """Return the last frame, which has the exit status."""
    frame: Mapping[str, Any] = {}
    async with aclosing(others), aclosing(others.call(region, request)) as frames:
        async for frame in frames:
            if "stream" in frame:
                stream = command.stdout if frame["stream"] == "stdout" else command.stderr
                stream.write(frame["text"], style_func=str, ending="")
                stream.flush()
    return frame

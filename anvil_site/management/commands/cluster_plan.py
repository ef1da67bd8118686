"""Calculates the profile, usable space, failure tolerance and rebuild time of a cluster that need not exist."""

from __future__ import annotations

import re
from argparse import ArgumentParser, ArgumentTypeError
from typing import Any

from django.core.management.base import CommandError

from anvil_durability.databases.mirrors.placement import tolerated_losses
from control.management.output import EXIT_USAGE, ControlCommand
from control.sizes import in_units
from control.statistics.number_format import format_duration
from dataplane.contracts.storage import ErasureProfile, StoreRecord
from dataplane.placement.policy import StripePolicy
from dataplane.placement.sizing import (
    DRIVE_BYTES_PER_SECOND,
    MIN_REPAIR_BYTES_PER_SECOND,
    idle_rebuild_seconds,
    rebuild_seconds,
    size_cluster,
    usable_weight_after_loss,
)
from dataplane.placement.survival import Survival
from dataplane.placement.tolerance import Tolerance
from dataplane.runtime.sizes import parse_size

MAX_MACHINES = 100
MAX_DRIVES = 128
_GROUP = re.compile(r"(\d{1,6})x(\d{1,6})x(\d{1,6}(?:\.\d{1,6})?) ?([GT]i?B)", re.IGNORECASE)


class Command(ControlCommand):
    help = (
        "Calculate what given machines and drives provide: the profile, the usable space, the failures that they "
        "survive and the time to rebuild a drive. The command needs no node and changes nothing."
    )

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument(
            "groups",
            nargs="+",
            type=_parse_group,
            metavar="MACHINESxDRIVESxSIZE",
            help="equal machines: 3x4x16TB is three machines with four drives of 16 TB each",
        )
        parser.add_argument("--survive-machines", type=int, help="as --machines of `anvil cluster set-tolerance`")
        parser.add_argument("--survive-drives", type=int, default=0, help="the drives that may fail in addition")
        parser.add_argument(
            "--database-nodes", type=int, choices=(3, 5), default=3, help="at most one per machine; default: 3"
        )
        parser.add_argument("--repair-rate", type=_parse_rate, help="REPAIR_BYTES_PER_SECOND, if you will set it")

    def run(self, **options: Any) -> None:
        from control.services.topology.failure_tolerance import require_attainable

        machines = [drives for group in options["groups"] for drives in group]
        if len(machines) > MAX_MACHINES:
            raise CommandError(
                f"These are {len(machines)} machines; give at most {MAX_MACHINES}.", returncode=EXIT_USAGE
            )
        drives = [(str(machine), size) for machine, sizes in enumerate(machines) for size in sizes]
        stores = tuple(
            StoreRecord(number, str(number), node, weight=size) for number, (node, size) in enumerate(drives)
        )
        policy, survive = StripePolicy(stores), options["survive_machines"]
        if survive is not None or options["survive_drives"]:
            tolerance = Tolerance(policy.goal.nodes if survive is None else survive, options["survive_drives"])
            policy = StripePolicy(stores, tolerance)
            require_attainable(policy)
        self._show_plan(policy, min(options["database_nodes"], len(machines)), options["repair_rate"])

    def _show_plan(self, policy: StripePolicy, database_nodes: int, rate: int | None) -> None:
        from control.management.cluster_rows import survival_row

        capacities, nodes = {store.number: int(store.weight) for store in policy.stores}, len(policy.topology.nodes)
        sizing = size_cluster(policy, capacities)
        assert sizing is not None, "one store is enough without MIN_PROFILE"
        copies = sorted(min(len(node), 2) for node in policy.topology.nodes)[:database_nodes]
        database = Survival.of_copies(
            (database_nodes - 1) // 2, copies if nodes > 1 else [tolerated_losses(len(capacities)) + 1]
        )
        kinds = {(len(node), node[0].weight): node for node in policy.topology.nodes}.values()
        drive_lost = round(usable_weight_after_loss(policy, [node[:1] for node in kinds]))
        node_lost = round(usable_weight_after_loss(policy, map(set, kinds)))
        fields = [
            ("profile", str(sizing.profile), "Profile", None),
            ("max_shards_per_machine", sizing.max_shards_per_node, "Most shards on a machine", None),
            ("raw_bytes", sizing.raw_bytes, "Raw space", _space(sizing.raw_bytes)),
            ("usable_bytes", sizing.usable_bytes, "Usable space", _space(sizing.usable_bytes)),
            ("stranded_bytes", sizing.stranded_bytes, "Stranded raw space", _space(sizing.stranded_bytes)),
            ("shards", survival_row(sizing.survival), "Shards survive", str(sizing.survival)),
            ("metadata", survival_row(database), "The database survives", str(database)),
            ("usable_bytes_without_drive", drive_lost, "Heals without a new drive", _healing(drive_lost)),
            ("usable_bytes_without_machine", node_lost, "Heals without a new machine", _healing(node_lost)),
            *_rebuild_fields(max(capacities.values()), sizing.profile, nodes, rate),
        ]
        if self._format == "table":
            self.show({label: text or value for _, value, label, text in fields})
        else:
            self.show({name: value for name, value, _, _ in fields})


def _rebuild_fields(
    size: int, profile: ErasureProfile, nodes: int, limit: int | None
) -> list[tuple[str, object, str, str | None]]:
    rate = limit or MIN_REPAIR_BYTES_PER_SECOND
    by_drive = idle_rebuild_seconds(size), f"at {DRIVE_BYTES_PER_SECOND // 10**6} MB/s per drive"
    by_rate = max(by_drive, (rebuild_seconds(size, profile, nodes, rate), f"at {in_units(rate)}/s per node"))
    estimates = (
        ("rebuild_seconds", "Rebuild of a full drive", by_rate if limit else by_drive),
        ("busy_rebuild_seconds", "Rebuild under heavy load", by_rate),
    )
    return [
        (name, round(seconds), label, f"{format_duration(seconds)}, {basis}")
        if profile.m
        else (name, None, label, None)
        for name, label, (seconds, basis) in estimates
    ]


def _parse_group(text: str) -> list[list[int]]:
    """Return the drive sizes of each machine in a group."""
    if (match := _GROUP.fullmatch(text.strip())) is None:
        raise ArgumentTypeError(f"{text!r} is not machines x drives x size in GB, TB, GiB or TiB, such as 3x4x16TB")
    machines, drives, size = int(match[1]), int(match[2]), parse_size(match[3] + match[4])
    if not (0 < machines <= MAX_MACHINES and 0 < drives <= MAX_DRIVES and size):
        raise ArgumentTypeError(
            f"{text!r} needs 1 to {MAX_MACHINES} machines, 1 to {MAX_DRIVES} drives and a size above 0"
        )
    return [[size] * drives] * machines


def _parse_rate(text: str) -> int:
    try:
        rate = parse_size(text.removesuffix("/s"))
    except ValueError as error:
        raise ArgumentTypeError(f"{text!r} {error}") from None
    if not rate:
        raise ArgumentTypeError(f"{text!r} would repair nothing; give a rate such as 256MiB")
    return rate


def _healing(size: int) -> str:
    return f"with up to {_space(size)} stored" if size else "no"


def _space(size: int) -> str:
    return f"{size / 1e12:,.1f} TB ({in_units(size)})" if size else "none"

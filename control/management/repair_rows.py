"""Formats repair status as dictionaries for the commands and the REST API."""

from __future__ import annotations

from typing import Any

from control.services.repair.repair_status import QueueCounts, RepairStatus, ScanStatus, StoreStatus
from control.sizes import in_units
from control.statistics.number_format import format_duration


def status_document(status: RepairStatus) -> dict[str, Any]:
    return {
        "summary": {
            "known_short": status.known_short,
            "repairs_waiting": status.repairs_waiting,
            "degraded": status.redundancy.short.degraded,
            "without_spare": status.without_spare,
            "unreadable": status.unreadable,
            "shards_out_of_reach": status.unreachable,
            "repairs_per_second": _rounded(status.repairs_per_second),
            "seconds_left": _rounded(status.left_seconds),
            "loss_sweep": status.losses.state,
            "losses_looked_for": status.losses.ended,
            "rebalance": status.rebalance.state,
            "rebalance_share": _rounded(status.rebalance.share),
            "rebalance_seconds_left": _rounded(status.rebalance.left_seconds),
            "coded_anew": status.rebalance.count("recoded"),
            "needs_a_person": len(status.concerns),
        },
        "stores": [_store_row(store) for store in status.stores],
        "losses": _scan_row(status.losses),
        "queue": [_queue_row(line) for line in status.queue],
        "failing": [
            {
                "id": task.id,
                "kind": task.kind,
                "key": task.key,
                "attempts": task.attempts,
                "dead": task.dead,
                "due": task.due,
                "error": task.error,
            }
            for task in status.failing
        ],
        "concerns": [{"text": concern.text, "advice": concern.advice} for concern in status.concerns],
    }


def summary_table(status: RepairStatus) -> dict[str, Any]:
    """Return the summary with labels for people. `status_document` has the stable field names for scripts."""
    return {
        "Objects awaiting repair": status.repairs_waiting,
        "Degraded objects": status.redundancy.short.degraded,
        "Of these, with no redundancy left": status.redundancy.short.no_redundancy,
        "Unreadable objects": status.unreadable,
        "Unreachable shards": status.unreachable,
        "Repairs per second": _rounded(status.repairs_per_second),
        "Repair time left": format_duration(status.left_seconds) if status.repairs_waiting else None,
        "Scan for missing shards": scan_progress(status.losses),
        "Last complete scan": status.losses.ended,
        "Rebalancing": scan_progress(status.rebalance),
        "Re-encoded objects": status.rebalance.count("recoded"),
        "Problems that need attention": len(status.concerns),
    }


def detail_tables(status: RepairStatus) -> list[list[dict[str, Any]]]:
    """Return the tables of stores, queued tasks, failures and problems, with column headings as keys."""
    stores = [
        {
            "store": store.number,
            "state": store.label,
            "last seen": store.last_seen,
            "free": None if store.free_bytes is None else in_units(store.free_bytes),
            "missing": store.missing,
            "corrupt": store.corrupt,
            "orphans kept": store.orphans_held,
            "scrub": scan_progress(store.scrub),
            "last scrub": store.scrub.ended,
            "orphan scan": scan_progress(store.orphans),
            "last orphan scan": store.orphans.ended,
            "path": store.path or None,
        }
        for store in status.stores
    ]
    queue = [
        {
            "task": line.kind,
            "priority": line.priority,
            "pending": line.pending,
            "running": line.running,
            "retrying": line.failing,
            "failed permanently": line.dead,
            "longest wait": None if line.oldest_seconds is None else format_duration(line.oldest_seconds),
        }
        for line in status.queue
    ]
    failures = [
        {
            "id": task.id,
            "task": task.kind,
            "key": task.key,
            "attempts": task.attempts,
            "next attempt": "never" if task.dead else task.due,
            "error": task.error,
        }
        for task in status.failing
    ]
    return [stores, queue, failures, [{"problem": each.text, "advice": each.advice} for each in status.concerns]]


def scan_progress(scan: ScanStatus) -> str:
    """Describe a scan's state, with its progress and remaining time while it is incomplete."""
    if scan.state == "never":
        return "requested" if scan.requested else "not started"
    if scan.state not in ("running", "waiting"):
        return scan.state
    share = "" if scan.share is None else f", {scan.share:.0%}"
    left = f", {format_duration(scan.left_seconds)} left" if scan.left_seconds else ""
    return f"{scan.state}{share}{left}"


def _store_row(store: StoreStatus) -> dict[str, Any]:
    return {
        "number": store.number,
        "node": store.node,
        "path": store.path or None,
        "state": store.state,
        "read_only": store.read_only,
        "last_seen": store.last_seen,
        "capacity_bytes": store.capacity_bytes,
        "free_bytes": store.free_bytes,
        "missing": store.missing,
        "corrupt": store.corrupt,
        "found_missing": store.found_missing,
        "found_corrupt": store.found_corrupt,
        "orphans_held": store.orphans_held,
        "scrub": store.scrub.state,
        "scrub_share": _rounded(store.scrub.share),
        "scrubbed": store.scrub.ended,
        "orphans": store.orphans.state,
        "swept": store.orphans.ended,
        "scrub_pass": _scan_row(store.scrub),
        "orphan_pass": _scan_row(store.orphans),
    }


def _scan_row(scan: ScanStatus) -> dict[str, Any]:
    return {
        "name": scan.name,
        "state": scan.state,
        "requested": scan.requested,
        "began": scan.began,
        "ended": scan.ended,
        "share": _rounded(scan.share),
        "seconds_left": _rounded(scan.left_seconds),
        "found": dict(scan.counts),
    }


def _queue_row(line: QueueCounts) -> dict[str, Any]:
    return {
        "kind": line.kind,
        "priority": line.priority,
        "pending": line.pending,
        "running": line.running,
        "failing": line.failing,
        "dead": line.dead,
        "oldest_seconds": _rounded(line.oldest_seconds),
    }


def _rounded(value: float | None) -> float | None:
    return None if value is None else round(value, 2)

"""Formats repair status as dictionaries for the commands and the REST API."""

from __future__ import annotations

from typing import Any

from control.services.repair.repair_status import QueueCounts, RepairStatus, ScanStatus, StoreStatus

STORE_COLUMNS = (
    "number", "state", "read_only", "last_seen", "free_bytes", "found_missing", "found_corrupt", "orphans_held",
    "scrub", "scrub_share", "scrubbed", "orphans", "swept", "path",
)  # fmt: skip
QUEUE_COLUMNS = ("kind", "priority", "pending", "running", "failing", "dead", "oldest_seconds")
FAILING_COLUMNS = ("id", "kind", "key", "attempts", "dead", "due", "error")
ISSUE_COLUMNS = ("text", "advice")


def status_document(status: RepairStatus) -> dict[str, Any]:
    return {
        "summary": {
            "known_short": status.known_short,
            "repairs_waiting": status.repairs_waiting,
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

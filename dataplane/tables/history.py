"""Separates a table's history from the metadata that a commit needs, and merges it back afterwards.

pyiceberg builds and deep-copies a model of every snapshot, and expires snapshots in quadratic time. It therefore gets
only the snapshots that a branch, a tag or the commit refers to. The others remain plain JSON.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from dataplane.tables.documents import Document, TableChange
from dataplane.tables.load_rules import TOLERATED_SKEW_MS

_DEFAULT_PREVIOUS_VERSIONS: Final = 100


def without_history(metadata: Document, change: TableChange) -> Document:
    needed = {
        metadata.get("current-snapshot-id"),
        *(ref["snapshot-id"] for ref in metadata.get("refs", {}).values()),
        *(update["snapshot-id"] for update in change.updates_of("set-snapshot-ref")),
        *(update["snapshot"]["snapshot-id"] for update in change.updates_of("add-snapshot")),
    }
    snapshots = [each for each in metadata.get("snapshots", ()) if each["snapshot-id"] in needed]
    return {**metadata, "snapshots": snapshots, "snapshot-log": [], "metadata-log": []}


def merge_snapshots(new: Document, old: Document, removed: set[int], now_ms: int) -> None:
    """Add the snapshots of `old` to `new`, and remove everything that refers to the snapshots in `removed`."""
    known = {each["snapshot-id"] for each in old.get("snapshots", ())}
    new["snapshots"] = [
        *old.get("snapshots", ()),
        *(each for each in new["snapshots"] if each["snapshot-id"] not in known),
    ]
    # Only the last snapshot of a commit was ever visible, so time travel must not find the others.
    entries, log = new["snapshot-log"][-1:], _in_order(old.get("snapshot-log", ()), now_ms)
    for entry in entries:
        # The writer's time is kept if it is plausible, so that time travel to a snapshot's own time finds it.
        last = log[-1]["timestamp-ms"] if log else 0
        is_plausible = entry["snapshot-id"] not in known and last <= entry["timestamp-ms"] <= now_ms
        log.append(entry if is_plausible else {**entry, "timestamp-ms": max(last, now_ms)})
    new["snapshot-log"] = log
    if not removed:
        return
    for name in ("snapshots", "statistics", "partition-statistics"):
        new[name] = [each for each in new[name] if each["snapshot-id"] not in removed]
    new["refs"] = {name: ref for name, ref in new["refs"].items() if ref["snapshot-id"] not in removed}
    if new.get("current-snapshot-id") in removed:
        del new["current-snapshot-id"]
    # With a gap in the log, time travel would return a snapshot that was not current at the requested time.
    del log[: max((index + 1 for index, entry in enumerate(log) if entry["snapshot-id"] in removed), default=0)]


def previous_versions(properties: Document) -> int:
    """Return the number of earlier metadata files that the table's log keeps."""
    name = "write.metadata.previous-versions-max"
    try:
        return max(1, int(properties.get(name, _DEFAULT_PREVIOUS_VERSIONS)))
    except ValueError:
        raise ValueError(f"the property {name} must be a whole number, not {properties[name]!r}") from None


def extend_metadata_log(new: Document, old: Document, old_location: str, now_ms: int) -> tuple[str, ...]:
    """Record the previous metadata file in `new`, and return the locations of the files to delete."""
    previous = {"metadata-file": old_location, "timestamp-ms": old["last-updated-ms"]}
    log = _in_order([*old.get("metadata-log", ()), previous], now_ms)
    count = previous_versions(new["properties"])
    new["metadata-log"] = log[-count:]
    deletes = new["properties"].get("write.metadata.delete-after-commit.enabled", "").lower() == "true"
    return tuple(entry["metadata-file"] for entry in log[:-count]) if deletes else ()


def update_time(new: Document, now_ms: int) -> int:
    """Return the time for `last-updated-ms`. It is this node's, unless a log ends with a slightly later one."""
    ends = (entry["timestamp-ms"] for name in ("snapshot-log", "metadata-log") for entry in new.get(name, ())[-1:])
    return int(max([now_ms, *ends]))


def _in_order(entries: Sequence[Document], now_ms: int) -> list[Document]:
    """Return a log without the steps back that Java engines refuse. Up to version 0.2.0, writers' clocks caused them.

    An entry from the future gets the time of the next one, and an entry that steps back gets that of the previous one.
    """
    times = [entry["timestamp-ms"] for entry in entries]
    for index in reversed(range(len(times))):
        if times[index] > now_ms + TOLERATED_SKEW_MS:
            times[index] = times[index + 1] if index + 1 < len(times) else now_ms
    for index in range(1, len(times)):
        if times[index] < times[index - 1] - TOLERATED_SKEW_MS:
            times[index] = times[index - 1]
    return [
        entry if entry["timestamp-ms"] == time else {**entry, "timestamp-ms": time}
        for entry, time in zip(entries, times, strict=True)
    ]

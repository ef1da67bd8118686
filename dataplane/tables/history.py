"""Separates a table's history from the metadata that a commit needs, and merges it back afterwards.

pyiceberg builds and deep-copies a model of every snapshot, and expires snapshots in quadratic time. It therefore gets
only the snapshots that a branch, a tag or the commit refers to. The others remain plain JSON.
"""

from __future__ import annotations

from typing import Final

from dataplane.tables.documents import Document, TableChange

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


def merge_snapshots(new: Document, old: Document, removed: set[int]) -> None:
    """Add the snapshots of `old` to `new`, and remove everything that refers to the snapshots in `removed`."""
    known = {each["snapshot-id"] for each in old.get("snapshots", ())}
    new["snapshots"] = [
        *old.get("snapshots", ()),
        *(each for each in new["snapshots"] if each["snapshot-id"] not in known),
    ]
    # Only the last snapshot of a commit was ever visible, so time travel must not find the others.
    log = new["snapshot-log"] = [*old.get("snapshot-log", ()), *new["snapshot-log"][-1:]]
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


def extend_metadata_log(new: Document, old: Document, old_location: str) -> tuple[str, ...]:
    """Record the previous metadata file in `new`, and return the locations of the files to delete."""
    log = [*old.get("metadata-log", ()), {"metadata-file": old_location, "timestamp-ms": old["last-updated-ms"]}]
    count = previous_versions(new["properties"])
    new["metadata-log"] = log[-count:]
    deletes = new["properties"].get("write.metadata.delete-after-commit.enabled", "").lower() == "true"
    return tuple(entry["metadata-file"] for entry in log[:-count]) if deletes else ()

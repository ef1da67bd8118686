"""The conditions under which a node must not start, because it could serve an old or an empty database."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from anvil_durability.drive_calls import describe_os_error
from anvil_durability.node_state.survey import StorageSurvey, inspect_path
from anvil_durability.storage_layout import NESTED_STORE, StorageError, StorageLayout

ACCEPT_FLAG = "--accept-data-loss"
EXTERNAL_DATABASE_HINT = "If the node has its own PostgreSQL, set GLOBAL_DATABASE_URL and REGIONAL_DATABASE_URL."
MANUAL = "docs/operate/recover.md"


def refuse_mixed_stores(survey: StorageSurvey) -> None:
    """Raise `StorageError` if a store is listed twice, or belongs to another node's embedded database."""
    first_paths: dict[str, Path] = {}
    for path, facts in survey.found.items():
        if facts.store_id is not None and (first := first_paths.setdefault(facts.store_id, path)) != path:
            raise StorageError(
                f"The storage paths {first} and {path} hold the same store id: one is a copy of the other, or a drive "
                "that has been replaced. Take one of them out of STORAGE_PATH."
            )
        holds_database = facts.has_database or (facts.record is not None and bool(facts.record.database))
        if holds_database and survey.owners.get(path, survey.node_id) != survey.node_id:
            own = next((other for other, owner in survey.owners.items() if owner == survey.node_id), survey.paths[0])
            raise StorageError(
                f"{path} is a store of another node than {own}, with a database of its own. Mount the right drive "
                "there, or take the path out of STORAGE_PATH."
            )


def refuse_late_store(survey: StorageSurvey, path: Path) -> None:
    """Raise `StorageError` if a used store has arrived at `path` since the survey. May raise OSError."""
    before, now = survey.found.get(path), inspect_path(path)
    if (before is None or before.store_id != now.store_id) and now.record is not None:
        raise StorageError(late_store_message(path))


def late_store_message(path: Path) -> str:
    return (
        f"A drive was mounted or moved to {path} while the node was starting. Nothing on it was changed. Start the "
        "node again, and let it start only after its drives are mounted."
    )


def refuse_split_brain(survey: StorageSurvey) -> None:
    """Raise `StorageError` if two groups of stores have each run the database without the other."""
    if not survey.diverged_stores or survey.record is None:
        return
    newest = [path for path, record in survey.records.items() if record.generation_id == survey.record.generation_id]
    raise StorageError(
        "The database has two histories: "
        f"the node has run on {_join_paths(survey.diverged_stores)} without {_join_paths(newest)}, and "
        f"the other way round. Each may hold writes that the other lacks. Unmount the stores of the history that you "
        f"give up, start the node once with {ACCEPT_FLAG}, and mount them again; their database is then set aside. "
        f"See {MANUAL}."
    )


def is_possibly_outdated(survey: StorageSurvey) -> bool:
    """Return True unless the stores that are present show that no recovery has replaced the primary one.

    A recovery needs a quorum of stores and one of the current mirrors, and leaves a newer record on all of them.
    """
    assert survey.record is not None
    witnesses = {survey.found[path].store_id for path in survey.witnesses}
    return not survey.has_quorum and not set(survey.record.mirrors.values()) <= witnesses


def refuse_possibly_outdated(survey: StorageSurvey) -> None:
    """Raise `StorageError` if an absent store may have a newer database than the primary store."""
    if is_possibly_outdated(survey):
        raise StorageError(
            f"The database on {survey.primary} may be outdated: "
            f"{missing_stores_message(survey)} Mount more of them, or start "
            f"the node once with {ACCEPT_FLAG} to use this database and give up any newer one. See {MANUAL}."
        )


def missing_stores_message(survey: StorageSurvey) -> str:
    """Return a message that reports the lack of a quorum and lists the missing stores."""
    assert survey.record is not None
    witnesses = {survey.found[path].store_id for path in survey.witnesses}
    absent = [survey.describe_absence(store_id) for store_id in survey.record.stores if store_id not in witnesses]
    return (
        f"only {len(witnesses)} of the node's {len(survey.record.stores)} stores can be used, and "
        f"{survey.quorum} are needed to know its latest state. Missing: {', '.join(absent)}."
    )


def refuse_empty_start(survey: StorageSurvey, layout: StorageLayout) -> None:
    """Raise `StorageError` if a new embedded database would be created although the stores are already in use.

    This applies to a node without a record. If there is a record, a missing database leads to a recovery.
    """
    used = [path for path, facts in survey.found.items() if facts.was_used]
    primary = survey.found.get(layout.root)
    if used and not (primary is not None and primary.has_identity and primary.has_database):
        raise StorageError(
            database_lost_message(
                f"{layout.postgres} has no database for {_join_paths(used)}. {EXTERNAL_DATABASE_HINT}"
            )
        )
    for path, error in survey.faults.items():
        if not isinstance(error, FileNotFoundError) and (not used or path == layout.root):
            raise StorageError(f"The storage path {path} cannot be used: {describe_os_error(error)}.")


def refuse_lost_membership(survey: StorageSurvey) -> None:
    """Raise `StorageError` if the stores are those of a cluster member. Call this if no membership record was found."""
    if survey.record is not None and survey.record.cluster:
        raise StorageError(
            "The stores belong to a cluster member, but its file cluster/membership.json is missing. Mount any drive "
            "that is absent, and start the node with `anvil serve` to restore the file. If that fails, replace the "
            "node: see docs/operate/nodes.md."
        )


def database_lost_message(reason: str) -> str:
    """Return the error message for a database that is missing and cannot be rebuilt from a mirror."""
    return (
        f"The stores hold data, so this is not a first start, and nothing was changed. {reason} Keep the stores as "
        "they are, and mount any drive that is absent. If the database is lost, run `anvil recover` or restore a "
        f"backup: see {MANUAL}."
    )


def _join_paths(paths: Sequence[Path]) -> str:
    return ", ".join(map(str, paths))


def refuse_outer_directories(survey: StorageSurvey) -> None:
    """Raise `StorageError` if a new node would start beside the store of an imported volume, without its objects."""
    for path, facts in survey.found.items():
        if not facts.was_used and facts.has_nested_store:
            raise StorageError(
                f"The node's store is {path / NESTED_STORE}, because {path} was a volume of MinIO. Start the node with "
                "`anvil server`, or give that subdirectory in STORAGE_PATH."
            )

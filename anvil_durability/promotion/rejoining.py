"""Merges a superseded global database, or a region's copy of one, into the present global database."""

# ruff: noqa: S608 - the statements are built from constants

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator
from datetime import datetime
from functools import cache
from typing import Any, Final, NamedTuple

import psycopg
from django.db import OperationalError, connection, connections, transaction
from django.db.models.functions import Now

from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.backup.rows.tables import columns_of, dump_table, load
from anvil_durability.databases.db_router import REGIONAL_ALIAS
from anvil_durability.promotion import (
    bucket_merge,
    comparison,
    fence,
    import_journals,
    key_rescue,
    key_versions,
    merged_states,
    relation_merge,
    row_merge,
)
from anvil_durability.promotion.comparison import Change
from anvil_durability.promotion.inheritance import Inheritance
from anvil_durability.promotion.merge_report import ACTION, MergeReport
from anvil_durability.promotion.namesakes import Namesakes
from anvil_durability.promotion.row_merge import Outcome
from anvil_durability.promotion.subjects import SUBJECTS, Subject
from anvil_durability.snapshots.introspection import has_table
from control import models
from control.deployment import get_deployment
from control.global_copy.source import Source, using
from control.global_copy.tables import AUDIT_TABLE
from control.models import Promotion
from control.models.promotion import URL_CONTEXT
from control.services import audit
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import NODE_ACTOR_PREFIX, AuditOrigin
from dataplane.errors import Conflict, Unavailable
from dataplane.runtime.failpoints import hit

logger = logging.getLogger("anvil_durability.promotion.rejoining")

_ATTEMPTS: Final = 5
_CONCURRENT_CHANGE: Final = (psycopg.errors.SerializationFailure, psycopg.errors.DeadlockDetected)
_CONNECT_SECONDS: Final = 3
# The lock takes no snapshot, so a merge sees all of the one for which it has waited. A cut must not leave it held.
_BEGIN_MERGE: Final = """
    SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SET LOCAL idle_in_transaction_session_timeout = '5min';
    LOCK TABLE control_promotedrow IN SHARE ROW EXCLUSIVE MODE
    """
_KNOWS_REGION: Final = """
    SELECT FROM control_region WHERE database_id = %(id)s
    UNION ALL SELECT FROM control_formerregion WHERE database_id = %(id)s
    """
_KNOWS_ROUND: Final = """
    SELECT FROM control_regioncopy WHERE %(token)s IN (token, next_token)
    UNION ALL
    SELECT FROM control_formerregion, jsonb_to_recordset(rows -> 'RegionCopy') AS (token uuid, next_token uuid)
    WHERE %(token)s IN (token, next_token)
    """


class _Fork(NamedTuple):
    """The point at which the histories of the two databases part."""

    ours: Promotion
    """The first promotion that only the present database has."""
    theirs: list[fence.Ancestor]
    """The promotions that only the former one has. It has lost against a rival if there are any."""

    @property
    def former_home(self) -> str:
        return self.theirs[-1].cluster if self.theirs else self.ours.former_cluster


class _Source(NamedTuple):
    """A superseded database, or a copy of one."""

    database: Connection
    as_of: datetime
    is_copy: bool


def merge_database(former: Connection, region: str, origin: AuditOrigin) -> bool:
    """Merge a fenced database, unless that has been done. `region` is this node's.

    Return False if a version of an encryption key has yet to be taken over, which a later call tries again.
    """
    with using(Source.ORIGINAL):
        with fence.merging(former) as is_due:
            if is_due:
                fork = _find_fork(former)
                _copy_audit_trail(former)
                [(now,)] = former.execute("SELECT clock_timestamp()")
                _merge(_Source(former, now, is_copy=False), fork, region, origin)
                hit("promotion.merged")
        return fence.read(former) is None or _adopt_postponed_versions(former, origin)


def merge_copy(region: str) -> None:
    """Merge the region's copy before it is replaced, if it has heard more than the global database has.

    Raises `Unavailable` for as long as the copy has a version of an encryption key that cannot be taken over.
    """
    if not Promotion.objects.exists():
        return
    origin = AuditOrigin(f"{NODE_ACTOR_PREFIX}{region}")
    with _connect_like(connections[REGIONAL_ALIAS]) as copy:
        with copy.transaction():
            found = copy.execute("SELECT as_of FROM global_copy WHERE as_of IS NOT NULL FOR UPDATE").fetchone()
            if found and (fork := _find_fork(copy)) and (fork.theirs or found[0] > fork.ours.copied_at):
                _merge(_Source(copy, found[0], is_copy=True), fork, region, origin)
                copy.execute("UPDATE global_copy SET token = NULL, as_of = NULL")
        if _find_fork(copy) and not _adopt_postponed_versions(copy, origin):
            raise Unavailable("The region keeps its old copy, which has the only usable version of an encryption key.")


def look_for_former_databases(region: str) -> None:
    """Fence and merge those of the operator's former databases that answer again.

    Raises `Conflict` if a rival has fenced one first. The present database is then fenced in its turn.
    """
    for promotion in Promotion.objects.exclude(sealed_url=None):
        url = get_deployment().key_ring.open(promotion.key_id, bytes(promotion.sealed_url or b""), URL_CONTEXT).decode()
        try:
            former = fence.connect(url, connect_timeout=_CONNECT_SECONDS)
        except psycopg.OperationalError:
            continue
        with former:
            if not _is_predecessor(former, promotion):
                continue
            fence.install(former, {"promotion": promotion.generation, "region": promotion.region})
            if (found := fence.read(former)) is None:
                continue
            if not Promotion.objects.filter(generation=found.successor["promotion"]).exists():
                _yield_to(found.successor)
            if merge_database(former, region, AuditOrigin(f"{NODE_ACTOR_PREFIX}{region}")):
                Promotion.objects.filter(pk=promotion.pk).update(key_id="", sealed_url=None)


def _adopt_postponed_versions(former: Connection, origin: AuditOrigin) -> bool:
    """Return whether none is left. The merge does not wait for Vault, because it brings revocations."""
    versions, report = key_versions.read(former), MergeReport(origin)
    with transaction.atomic():
        adoptions = list(key_versions.adopt(versions))
        for each in adoptions:
            if each.outcome is Outcome.APPLIED:
                report.add(each.target, each.outcome, change="needed")
        if report.counts:
            report.save()
            publish_invalidation(InvalidationKind.EVERYTHING, "")
    return not any(each.is_postponed for each in adoptions)


def _is_predecessor(database: Connection, promotion: Promotion) -> bool:
    """Return False if the URL now leads to a database of another deployment or region, or to the promoted one."""
    if not fence.is_in_use(database) or not has_table(database, "control_regioncopy"):
        return False
    known = set(Promotion.objects.filter(generation__lt=promotion.generation).values_list("generation", flat=True))
    is_earlier = all(each.generation in known for each in fence.promotions_in(database))
    return is_earlier and bool(database.execute(_KNOWS_REGION, {"id": promotion.database_id}).rowcount)


def _yield_to(winner: dict[str, Any]) -> None:
    with _connect_like(connection) as own:
        fence.install(own, winner, even_if_later=True)
    raise Conflict(f"The region {winner['region']!r} has been promoted too, and has taken over first.")


def _connect_like(database: Any) -> Connection:
    """Open a plain connection to one of Django's databases."""
    special = ("context", "cursor_factory", "prepare_threshold")
    return fence.connect(
        "", **{name: value for name, value in database.get_connection_params().items() if name not in special}
    )


def _find_fork(former: Connection) -> _Fork | None:
    """Return None unless the present database has a promotion that the former one lacks."""
    theirs, ours = fence.promotions_in(former), list(Promotion.objects.all())
    common = {each.generation for each in theirs} & {each.generation for each in ours}
    first = next((each for each in ours if each.generation not in common), None)
    return None if first is None else _Fork(first, [each for each in theirs if each.generation not in common])


def _copy_audit_trail(former: Connection) -> None:
    """Add the former database's entries, which no copy has. The promotion has kept their IDs free."""
    with transaction.atomic(), connection.cursor() as cursor:
        own = columns_of(connection.connection, AUDIT_TABLE)
        columns = [name for name in columns_of(former, AUDIT_TABLE) if name in own]
        names = ", ".join(f'"{name}"' for name in columns)
        cursor.execute(
            f"CREATE TEMPORARY TABLE former_entry ON COMMIT DROP AS SELECT {names} FROM {AUDIT_TABLE} LIMIT 0"
        )
        load(connection.connection, "former_entry", columns, dump_table(former, AUDIT_TABLE, columns))
        cursor.execute(f"INSERT INTO {AUDIT_TABLE} ({names}) SELECT * FROM former_entry ON CONFLICT DO NOTHING")


def _merge(source: _Source, fork: _Fork | None, region: str, origin: AuditOrigin) -> None:
    """Apply and list all changes in one transaction, which starts over if a row changes meanwhile."""
    for attempts_left in reversed(range(_ATTEMPTS)):
        try:
            with transaction.atomic(), connection.cursor() as cursor:
                cursor.execute(_BEGIN_MERGE)
                if source.is_copy and fork and not fork.theirs and source.as_of <= merged_states.latest(fork.ours):
                    return
                comparison.fetch(source.database)
                has_base = fork is not None and _fetch_base(source.database, fork, is_copy=source.is_copy)
                summary = _apply(source, fork, region, origin, has_base=has_base)
                audit.record(origin, "region.merge", region, after=summary)
                if fork is not None and not fork.theirs and not source.is_copy:
                    Promotion.objects.filter(pk=fork.ours.pk).update(rejoined_at=Now())
                publish_invalidation(InvalidationKind.EVERYTHING, region)
            break
        except OperationalError as error:
            if not attempts_left or not isinstance(error.__cause__, _CONCURRENT_CHANGE):
                raise
    logger.warning(
        "Merged the changes from before a promotion. List them with `anvil admin audit list --action %s`",
        ACTION,
        extra=summary,
    )
    if not has_base:
        logger.error(
            "Only what the former global database has disabled is disabled now, because a database was restored since "
            "the promotion, or the former one has replaced the promoted region. Repeat its other revocations. They are "
            "among the changes that are listed as not_applied"
        )


def _fetch_base(former: Connection, fork: _Fork, *, is_copy: bool) -> bool:
    """Load rows from which both databases descend. Return False if there are none."""
    if fork.theirs:
        rival = fork.theirs[0]
        if rival.copied_at > fork.ours.copied_at and comparison.fetch_base(fork.ours.generation, None):
            return True
        return comparison.fetch_base(rival.generation, former)
    # A database that has gone back in time would seem to have deleted what is newer, and to have set old secrets.
    is_descendant = is_copy or bool(former.execute(_KNOWS_ROUND, {"token": fork.ours.copy_token}).rowcount)
    return is_descendant and comparison.fetch_base(fork.ours.generation, None)


def _apply(source: _Source, found: _Fork | None, region: str, origin: AuditOrigin, *, has_base: bool) -> dict[str, Any]:
    """Merge the fetched rows. Without a base, it is not known which side has changed them."""
    report, fork = MergeReport(origin), found if has_base else None
    for target, outcome in key_rescue.rescue(has_base=has_base):
        report.add(target, outcome, change="needed")
    import_journals.adopt(source.database)
    if not has_base:
        comparison.expect_rows(found.ours.generation if found else None)
    inheritance = cache(lambda: Inheritance(found.ours if found else None, region))
    merged = [each for subject in SUBJECTS for each in _merge_subject(subject, fork, region, origin, inheritance)]
    for change, outcome in merged:
        report.add_change(change, outcome)
    for name in inheritance().end(merged):
        report.add(f"namesake of the {name}", Outcome.RESTRICTED, change="namesake")
    report.save()
    if fork is not None and not fork.theirs:
        merged_states.record(fork.ours, source.as_of, merged if source.is_copy else ())
    return {**report.counts, "is_complete": fork is not None, "of_copy": source.is_copy}


def _merge_subject(
    subject: Subject, fork: _Fork | None, region: str, origin: AuditOrigin, inheritance: Callable[[], Inheritance]
) -> Iterator[tuple[Change, Outcome]]:
    changes = comparison.changes(subject)
    if subject.is_topology:
        changes = _of_other_regions(changes, fork.former_home if fork else "")
    if fork is None:
        return ((change, row_merge.merge_switches(change)) for change in changes)
    if subject.model is models.Relation:
        return relation_merge.merge_relationships(changes, inheritance())
    merge = {
        models.Bucket: lambda change: bucket_merge.merge_bucket(change, region, origin),
        models.BucketAccess: bucket_merge.merge_access,
        models.BucketDocument: bucket_merge.merge_document,
        models.RelationSchema: relation_merge.merge_schema,
    }.get(subject.model, row_merge.merge)
    return _merge_without_namesakes(changes, merge)


def _merge_without_namesakes(
    changes: Iterator[Change], merge: Callable[[Change], Outcome]
) -> Iterator[tuple[Change, Outcome]]:
    namesakes = Namesakes()
    for change in changes:
        outcome = merge(narrowed := namesakes.exclude(change))
        yield change, Outcome.RESTRICTED if outcome is Outcome.APPLIED and narrowed != change else outcome


def _of_other_regions(changes: Iterator[Change], former_home: str) -> Iterator[Change]:
    """Leave out the promoted region's machines, which the other side may have taken for lost, and name its home's."""
    last = Promotion.objects.last()
    promoted = last and models.Region.objects.filter(database_id=last.database_id).values_list("pk", flat=True).first()
    for change in changes:
        theirs = change.theirs or {}
        cluster = theirs.get("cluster") if change.subject.model is models.ClusterMember else None
        if cluster == "":
            yield change._replace(theirs=theirs | {"cluster": former_home})
        elif last is None or (cluster != last.cluster and change.row.get("region_id", 0) != promoted):
            yield change

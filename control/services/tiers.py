"""Creates, changes, checks and deletes the remote tiers of this node's region."""

from __future__ import annotations

import asyncio
import os
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlsplit

from django.db import IntegrityError, transaction
from django.db.models import Count, Exists, OuterRef, Q, Sum

from control.deployment import get_deployment
from control.models import BucketDocument, Node
from control.naming import first_names
from control.services import audit
from control.services.accounts.remotes import DEFAULT_REGION, validate_endpoint
from control.services.accounts.webhooks import is_same_server
from control.services.origin import AuditOrigin
from dataplane.contracts.buckets import DocumentKind
from dataplane.contracts.objects import ARCHIVE_CLASSES, CLASS_NAME
from dataplane.crypto.keys import KEY_BYTES
from dataplane.errors import (
    AlreadyExists,
    InvalidArgument,
    NoSuchResource,
    OperationAborted,
    TierCopyDamaged,
    TierInUse,
    TierUnavailable,
)
from dataplane.lifecycle.document import read_configuration
from dataplane.metadata.models import BlobRow, TierCopyRow, TierRow
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.task_admin import wake_tasks
from dataplane.tiers.layout import CopyLayout
from dataplane.tiers.retries import CHECK
from dataplane.tiers.secrets import TierSecrets
from dataplane.tiers.versioning import versioning_problem

_MAX_CHARACTERS: Final = {
    "url": 2048, "region": 63, "bucket": 255, "prefix": 511, "remote_class": 63, "access_key": 256, "secret_key": 256,
}  # fmt: skip
FIELDS: Final = tuple(_MAX_CHARACTERS)
_LOCATION: Final = ("url", "bucket", "prefix")
_AUDITED: Final = ("name", *_LOCATION, "region", "remote_class", "access_key", "paused")
RESERVED_NAMES: Final = ("STANDARD", "REDUCED_REDUNDANCY")
_SAMPLED_COPIES: Final = 5
_CHECK_SECONDS: Final = 30


@dataclass(frozen=True, slots=True)
class TierUsage:
    versions: int
    blobs: int
    bytes: int
    deleting: int
    """The number of copies that await deletion."""
    missing: int


def get_tier(name: str) -> TierRow:
    tier = TierRow.objects.filter(name=name).first() if CLASS_NAME.fullmatch(name) else None
    if tier is None:
        raise NoSuchResource("tier", name)
    return tier


def usage(tier: TierRow) -> TierUsage:
    """Count a tier's content. This reads one row for each blob."""
    in_use = Q(is_released=False)
    totals = TierCopyRow.objects.filter(tier_id=tier.pk).aggregate(
        version_count=Sum("versions", filter=in_use, default=0),
        blobs=Count("id", filter=in_use),
        bytes=Sum("size", filter=in_use, default=0),
        deleting=Count("id", filter=~in_use),
        missing=Count("id", filter=Q(is_missing=True)),
    )
    return TierUsage(totals.pop("version_count"), **totals)


def create(name: str, given: Mapping[str, str], *, origin: AuditOrigin, minio_type: str = "s3") -> TierRow:
    """Create a tier from `FIELDS` after writing, reading and deleting a test object.

    Raises `InvalidArgument` or `AlreadyExists`.
    """
    if not CLASS_NAME.fullmatch(name):
        raise InvalidArgument("name", name, "use up to 63 capital letters, digits, and . _ -, such as COLD.")
    if name in RESERVED_NAMES:
        raise InvalidArgument("name", name, "objects of this class are always local. Choose another name.")
    if TierRow.objects.filter(name=name).exists():
        raise AlreadyExists("tier", name)
    tier = TierRow(name=name, minio_type=minio_type)
    values = dict.fromkeys(FIELDS, "") | dict(given) | {"region": given.get("region") or DEFAULT_REGION}
    _apply(tier, values, TierSecrets(os.urandom(KEY_BYTES), ""))
    check(tier)
    try:
        with _transactions():
            tier.save()
            audit.record(origin, "tier.create", name, after=audit.snapshot(tier, *_AUDITED))
    except IntegrityError as error:
        raise AlreadyExists("tier", name) from error
    return tier


def update(tier: TierRow, given: Mapping[str, str], *, origin: AuditOrigin, paused: bool | None = None) -> TierRow:
    """Set the given `FIELDS`, and `paused` unless it is None. New settings are checked as in `create`.

    A tier that holds data can move only while it is paused, and only to a place that has its data.
    """
    row = get_tier(tier.name)
    before = audit.snapshot(row, *_AUDITED)
    _apply(row, given, TierSecrets.of(row, get_deployment().key_ring))
    is_moved = any(getattr(row, name) != before[name] for name in _LOCATION)
    if is_moved:
        _require_movable(row)
    if "secret_key" not in given and not is_same_server(before["url"], row.url):
        raise InvalidArgument(
            "url", row.url, f"the stored secret key is for {before['url']}. Supply the secret key too."
        )
    if "secret_key" in given or audit.snapshot(row, *_AUDITED) != before:
        # The key of a tier must be replaceable even if its bucket has become unsuitable, or its reads would end.
        is_versioned = check(row, _sample(row) if is_moved else (), is_in_use=not is_moved)
        row.problem = versioning_problem(row.name) if is_versioned else ""
    with _transactions():
        if not TierRow.objects.select_for_update().filter(pk=row.pk, revision=row.revision):
            raise OperationAborted(f"the tier {row.name}")
        if is_moved:
            _require_movable(row)
        row.paused, row.revision = row.paused if paused is None else paused, row.revision + 1
        row.save()
        after = audit.snapshot(row, *_AUDITED) | ({"secret_key_replaced": True} if "secret_key" in given else {})
        audit.record(origin, "tier.update", row.name, before=before, after=after)
    if not row.paused:
        _retry_waiting_tasks()
    return row


def delete(tier: TierRow, *, origin: AuditOrigin, force: bool = False) -> None:
    """Delete a tier that no rule and no object uses. `force` abandons the remote data of deleted objects."""
    if buckets := buckets_with_rules(tier.name):
        names = first_names(buckets)
        raise TierInUse(tier.name, f"lifecycle rules of these buckets name it: {names}. Remove those rules first.")
    with _transactions():
        if not TierRow.objects.select_for_update().filter(pk=tier.pk):
            raise NoSuchResource("tier", tier.name)
        content = usage(tier)
        if content.blobs:
            raise TierInUse(
                tier.name,
                f"it holds {content.bytes:,} bytes. Delete its objects or copy them to another storage class, and "
                "wait until `anvil admin tiers list` shows no blobs.",
            )
        if content.deleting and not force:
            raise TierInUse(
                tier.name,
                f"blobs that await deletion from it: {content.deleting:,}. Wait, or pass --force to leave them there.",
            )
        audit.record(origin, "tier.delete", tier.name, before=audit.snapshot(tier, *_AUDITED))
        TierCopyRow.objects.filter(tier_id=tier.pk).delete()
        TierRow.objects.filter(pk=tier.pk).delete()
    _retry_waiting_tasks()


def check(tier: TierRow, expected: Sequence[CopyLayout] = (), *, is_in_use: bool = False) -> bool:
    """Raise `InvalidArgument` unless the tier's bucket is fit for use and holds the `expected` copies.

    With `is_in_use`, the bucket only has to work. Return whether it keeps deleted objects.
    """
    try:
        return _run_check(tier, expected, is_in_use=is_in_use)
    except TierUnavailable as error:
        advice = "Check the URL, the region, the bucket, and that the key may list, read, write and delete in it."
        raise InvalidArgument("tier", tier.name, f"{error.reason.rstrip('.')}. {advice}") from None
    except TimeoutError:
        raise InvalidArgument("url", tier.url, f"the check did not finish in {_CHECK_SECONDS} seconds.") from None


def recheck(tier: TierRow) -> str:
    """Test a tier that is in use, and store the outcome as its `problem`. Return the error, or "" for a success."""
    error = ""
    try:
        problem = versioning_problem(tier.name) if _run_check(tier, (), is_in_use=True, must_last=True) else ""
    except TierUnavailable as failure:
        error, problem = failure.reason, failure.detail
    except TimeoutError:
        error = f"it did not answer within {_CHECK_SECONDS} seconds"
        problem = TierUnavailable(tier.name, error).detail
    TierRow.objects.filter(pk=tier.pk, revision=tier.revision).update(problem=problem)
    return error


def is_unavailable(tier: TierRow) -> bool:
    return tier.problem not in ("", versioning_problem(tier.name))


def problems() -> list[str]:
    """Describe the tiers that are unavailable, keep deleted objects or have lost data."""
    found = []
    for tier in TierRow.objects.all():
        if tier.problem:
            found.append(tier.problem)
        if missing := TierCopyRow.objects.filter(tier_id=tier.pk, is_missing=True).count():
            found.append(f"Blobs missing from the tier {tier.name}: {missing:,}. `anvil verify` names their objects.")
    return found


def _run_check(tier: TierRow, expected: Sequence[CopyLayout], *, is_in_use: bool, must_last: bool = False) -> bool:
    own_nodes = set(
        Node.objects.filter(region__name=get_deployment().regional.region).values_list("node_id", flat=True)
    )
    secrets = TierSecrets.of(tier, get_deployment().key_ring)
    return asyncio.run(_check(tier, secrets, expected, own_nodes, is_in_use=is_in_use, must_last=must_last))


async def _check(
    tier: TierRow,
    secrets: TierSecrets,
    expected: Sequence[CopyLayout],
    own_nodes: Collection[str],
    *,
    is_in_use: bool,
    must_last: bool,
) -> bool:
    from dataplane.tiers.bucket import TierBucket  # noqa: PLC0415 - loading aiohttp slows every command
    from dataplane.transport.remote_s3 import RemoteS3Client  # noqa: PLC0415

    client = RemoteS3Client()
    bucket = TierBucket(client, tier, secrets, CHECK)
    try:
        async with asyncio.timeout(_CHECK_SECONDS):
            await bucket.check_reads()
            if not is_in_use:
                _require_other_store(tier, is_own=await bucket.responding_host() in own_nodes)
                await bucket.check_lifecycle()
            await bucket.check_versioning()
            await bucket.check_writes()
            if must_last:
                await bucket.require_lasting()
            if bucket.lifecycle_problem and not is_in_use:
                reason = f"{bucket.lifecycle_problem}. Remove that rule, or use a prefix that it does not cover."
                raise InvalidArgument("bucket", tier.bucket, reason)
            if bucket.versioning.keeps_deleted_objects and not is_in_use:
                reason = (
                    "it has versioning enabled, and deleted data would stay in it. Let the key list and delete "
                    "versions and set no default retention, or use an unversioned bucket."
                )
                raise InvalidArgument("bucket", tier.bucket, reason)
            for copy in expected:
                try:
                    await bucket.verify_presence(copy)
                except TierCopyDamaged as damage:
                    reason = f"at the new location, {damage.reason}. Copy all its objects there first."
                    raise TierInUse(tier.name, reason) from None
    finally:
        bucket.close()
        await client.close()
    return bucket.versioning.keeps_deleted_objects


def _require_other_store(tier: TierRow, *, is_own: bool) -> None:
    if is_own:
        reason = "it leads to this cluster, whose rules would move the tier's own objects again. Use another store."
        raise InvalidArgument("url", tier.url, reason)


def _apply(tier: TierRow, given: Mapping[str, str], secrets: TierSecrets) -> None:
    for name, value in given.items():
        if len(value.encode(errors="replace")) > _MAX_CHARACTERS[name]:
            raise InvalidArgument(name, "(hidden)", f"it must not be longer than {_MAX_CHARACTERS[name]} bytes.")
    validate_endpoint({name: value for name, value in given.items() if name not in ("prefix", "remote_class")})
    if urlsplit(given.get("url", "")).path.strip("/"):
        raise InvalidArgument("url", given["url"], "remove its path, and give the bucket and the prefix separately.")
    for name in given.keys() - {"secret_key"}:
        setattr(tier, name, given[name])
    folder = tier.prefix.strip("/")
    if not folder.isprintable() or (folder and not {"", ".", ".."}.isdisjoint(folder.split("/"))):
        raise InvalidArgument("prefix", tier.prefix, "it must be a folder, such as anvil/cold.")
    if not re.fullmatch(r"\w[\w.:-]*", tier.bucket, re.ASCII):
        raise InvalidArgument("bucket", tier.bucket, "give only the bucket's name. A folder belongs in the prefix.")
    if tier.remote_class in ARCHIVE_CLASSES or (tier.remote_class and not CLASS_NAME.fullmatch(tier.remote_class)):
        reason = "use a class whose objects can be read without a restore, such as STANDARD_IA or GLACIER_IR."
        raise InvalidArgument("remote_class", tier.remote_class, reason)
    tier.url, tier.prefix = tier.url.rstrip("/"), folder and f"{folder}/"
    secrets = TierSecrets(secrets.data_key, given.get("secret_key", secrets.secret_key))
    secrets.seal_into(tier, get_deployment().key_ring)


def _require_movable(tier: TierRow) -> None:
    if not tier.paused and TierCopyRow.objects.filter(tier_id=tier.pk).exists():
        raise TierInUse(
            tier.name, "to change its URL, bucket or prefix, pause it, copy its objects there, and then try again."
        )


def _sample(tier: TierRow) -> list[CopyLayout]:
    """Return the tier's oldest and newest copies."""
    is_used = Exists(BlobRow.objects.filter(id=OuterRef("blob_id"), tier_copy_id=OuterRef("id")))
    copies = TierCopyRow.objects.filter(is_used, tier_id=tier.pk)
    if (present := copies.filter(is_missing=False)).exists():
        copies = present
    rows = {row for order in ("id", "-id") for row in copies.order_by(order)[:_SAMPLED_COPIES]}
    return [CopyLayout(row.id, row.blob_id, row.size) for row in rows]


def buckets_with_rules(name: str) -> list[str]:
    """Return the names of the buckets whose lifecycle rules move objects to the tier."""
    documents = BucketDocument.objects.filter(
        kind=DocumentKind.LIFECYCLE, bucket__region__name=get_deployment().regional.region, text__contains=name
    )
    texts = documents.order_by("bucket__name").values_list("bucket__name", "text")
    return [bucket for bucket, text in texts if name in read_configuration(text).target_classes]


def _retry_waiting_tasks() -> None:
    kinds = (TaskKind.PLACE_BLOB, TaskKind.DELETE_TIER_COPY)
    wake_tasks(Q(kind__in=kinds, last_error__isnull=False), running_kinds=kinds)


@contextmanager
def _transactions() -> Iterator[None]:
    """Open a transaction for the audit trail, and inside it one for the tier."""
    with transaction.atomic(), transaction.atomic(using="regional"):
        yield

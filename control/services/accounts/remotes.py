"""Creates, updates and deletes a tenant's remote S3 endpoints, and decrypts their secret keys."""

from __future__ import annotations

import copy
from collections.abc import Collection, Mapping

from django.db import IntegrityError, transaction
from django.db.models import Q

from anvil.s3.endpoints import redact_url
from control.models import Remote, Tenant
from control.naming import validate_name
from control.services import audit
from control.services.accounts.destination_pause import wake_on_commit
from control.services.accounts.webhooks import is_same_server, validate_url
from control.services.constraints import violated_constraint
from control.services.destinations import outcomes
from control.services.destinations.probes import probe_remote
from control.services.destinations.remote_rules import rules_naming
from control.services.origin import AuditOrigin
from dataplane.crypto.keys import KeyRing
from dataplane.errors import AlreadyExists, InvalidArgument, NoSuchResource, QuotaExceeded
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.task_admin import bucket_tasks, wake_tasks

REMOTES_PER_TENANT_LIMIT = 100
DEFAULT_REGION = "us-east-1"
FIELDS = ("url", "region", "access_key", "secret_key")

_AUDITED = ("name", "url", "region", "access_key", "key_id", "paused")


def create(tenant: Tenant, name: str, given: Mapping[str, str], *, key_ring: KeyRing, origin: AuditOrigin) -> Remote:
    """Create a remote from `given`, which must contain all `FIELDS`.

    A store that rejects the key is refused. One that does not answer is saved as failing, because it may only be down.
    Raises `InvalidArgument`, `AlreadyExists` or `QuotaExceeded`.
    """
    validate_name(name, argument="remote name")
    remote = Remote(tenant=tenant, name=name)
    _apply_fields(remote, given, key_ring)
    fault = _check_settings(remote, key_ring)
    try:
        with transaction.atomic():
            if (
                Tenant.objects.select_for_update(no_key=True).get(pk=tenant.pk).remotes.count()
                >= REMOTES_PER_TENANT_LIMIT
            ):
                raise QuotaExceeded("The number of remotes of a tenant", REMOTES_PER_TENANT_LIMIT)
            remote.save()
            _store_outcome(remote, fault)
            _record(origin, "remote.create", remote, after=audit.snapshot(remote, *_AUDITED))
    except IntegrityError as error:
        if violated_constraint(error) == "remote_tenant_name_unique":
            raise AlreadyExists("remote", str(remote)) from error
        raise
    return remote


def update(
    remote: Remote, given: Mapping[str, str], *, key_ring: KeyRing, origin: AuditOrigin, paused: bool | None = None
) -> Remote:
    """Set the given `FIELDS`, and `paused` unless it is None.

    New values are checked as in `create`, and queued tasks use them. Raises `InvalidArgument` for an invalid value, and
    for the URL of another server without a secret key, because that server would receive requests signed with the
    stored one.
    """
    candidate = copy.copy(remote)  # The row is not locked while the store is asked.
    _change_fields(candidate, given, key_ring)
    is_changed = "secret_key" in given or audit.snapshot(candidate, *_AUDITED) != audit.snapshot(remote, *_AUDITED)
    fault = _check_settings(candidate, key_ring) if is_changed else None
    with transaction.atomic():
        row = Remote.objects.select_for_update(of=("self",)).select_related("tenant").filter(pk=remote.pk).first()
        if row is None:
            raise NoSuchResource("remote", str(remote))
        before = audit.snapshot(row, *_AUDITED)
        _change_fields(row, given, key_ring)
        if row.paused and paused is False:
            wake_on_commit(row)
        row.paused = row.paused if paused is None else paused
        row.save()
        if fault is not None:
            _store_outcome(row, fault)
        after = audit.snapshot(row, *_AUDITED) | ({"secret_key_replaced": True} if "secret_key" in given else {})
        _record(origin, "remote.update", row, before=before, after=after)
    return row


def recheck(remote: Remote, *, key_ring: KeyRing) -> str:
    """Test the key and the buckets that rules name, and store the outcome. Return the error, or "" for a success."""
    buckets = {each.rule.bucket for each in rules_naming(remote)}
    fault = probe_remote(remote, decrypt_secret(remote, key_ring=key_ring), buckets)
    _store_outcome(remote, error := fault.message if fault else "")
    return error


def refusal_of(remote: Remote, buckets: Collection[str], *, key_ring: KeyRing) -> str:
    """Return the reason if the store rejects the key or lacks one of the buckets, or else an empty string."""
    fault = probe_remote(remote, decrypt_secret(remote, key_ring=key_ring), buckets)
    return fault.message if fault and fault.is_certain else ""


def delete(remote: Remote, *, origin: AuditOrigin) -> None:
    """Delete a remote. Its replication rules fail until they are saved again for a new remote."""
    with transaction.atomic():
        _record(origin, "remote.delete", remote, before=audit.snapshot(remote, *_AUDITED))
        remote.delete()


def decrypt_secret(remote: Remote, *, key_ring: KeyRing) -> str:
    """Decrypt the remote's secret key. Raises `EncryptionKeyMissing` or `DecryptionError`."""
    return key_ring.open(remote.key_id, bytes(remote.sealed_secret), secret_context(remote)).decode()


def validate_endpoint(values: Mapping[str, str]) -> None:
    """Raise `InvalidArgument` unless the values are fit for signed requests to an S3 endpoint."""
    for name, value in values.items():
        if not value or not value.isprintable() or " " in value:
            shown = "(hidden)" if name == "secret_key" and value else value
            raise InvalidArgument(
                name.replace("_", " "), shown, "it is needed, and has no spaces or control characters."
            )
    if "url" in values:
        validate_url(values["url"])
        if "?" in values["url"]:
            raise InvalidArgument(
                "url", redact_url(values["url"])[:200], "an S3 endpoint has no query; write http://HOST:PORT."
            )


def _check_settings(remote: Remote, key_ring: KeyRing) -> str:
    """Raise `InvalidArgument` if the store rejects the key. Return any other error, or "" for a success."""
    fault = probe_remote(remote, decrypt_secret(remote, key_ring=key_ring))
    if fault and fault.is_certain:
        advice = "Check the access key, the secret key and the region."
        raise InvalidArgument("remote", remote.name, f"{fault.message}. {advice}")
    return fault.message if fault else ""


def _store_outcome(remote: Remote, error: str) -> None:
    """Store the outcome of a test. After a recovery, failed replication is retried, since a test writes nothing."""
    if remote.is_failing and not error:
        transaction.on_commit(lambda: _retry_failed_tasks(remote), robust=True)
    outcomes.record(Remote.objects.filter(pk=remote.pk), error, failing_bucket="")
    remote.refresh_from_db(fields=["is_failing", "last_error", "last_error_at"])


def _retry_failed_tasks(remote: Remote) -> None:
    for bucket_id in {each.bucket_id for each in rules_naming(remote)}:
        failed = bucket_tasks(TaskKind.REPLICATE_OBJECT, bucket_id).filter(last_error__isnull=False)
        wake_tasks(Q(pk__in=failed.values("pk")), running_kinds=())


def _change_fields(remote: Remote, values: Mapping[str, str], key_ring: KeyRing) -> None:
    former_url = remote.url
    _apply_fields(remote, values, key_ring)
    if "secret_key" not in values and not is_same_server(former_url, remote.url):
        raise InvalidArgument(
            "url",
            remote.url,
            f"the stored secret key is for {former_url}. Supply the secret key together with the new URL "
            "(--secret-key-file on the command line).",
        )


def _apply_fields(remote: Remote, values: Mapping[str, str], key_ring: KeyRing) -> None:
    validate_endpoint(values)
    remote.url = values.get("url", remote.url).rstrip("/")
    remote.region = values.get("region", remote.region)
    remote.access_key = values.get("access_key", remote.access_key)
    if "secret_key" in values:
        remote.key_id, remote.sealed_secret = key_ring.seal(values["secret_key"].encode(), secret_context(remote))


def secret_context(remote: Remote) -> str:
    """Return the encryption context that binds a secret to its row, so that it cannot be decrypted in another."""
    return f"remote:{remote.tenant_id}/{remote.name}"


def _record(origin: AuditOrigin, action: str, remote: Remote, **states: dict[str, object]) -> None:
    audit.record(origin, action, str(remote), tenant=remote.tenant.name, **states)

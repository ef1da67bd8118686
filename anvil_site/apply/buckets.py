"""Applies and describes buckets. `s3_settings` has the settings that S3 defines."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from anvil_site.apply.gateway import SettingsGateway
from anvil_site.apply.s3_settings import MINIMUM_SIZE, SETTINGS, apply_setting, describe_settings
from anvil_site.apply.source import Entry
from anvil_site.apply.transaction import Run, shown
from control.deployment import get_deployment
from control.models import Bucket, BucketPhase, Tenant
from control.models.bucket import BucketCompression
from control.relations import bucket_relations
from control.services.accounts.limits import QUOTA_FIELDS
from control.services.buckets import buckets

Fields = Mapping[str, Entry]
_FIELDS: Final = (*SETTINGS, MINIMUM_SIZE, *QUOTA_FIELDS, "public_read", "profile", "compression", "relations")


def apply_bucket(run: Run, tenant: Tenant, name: str, entry: Entry) -> Fields:
    """Create the bucket if necessary, and apply Anvil's own settings. Return its fields for `apply_s3_settings`."""
    fields, origin, regional = entry.fields(_FIELDS), run.origin, get_deployment().regional
    if MINIMUM_SIZE in fields and "lifecycle" not in fields:
        raise fields[MINIMUM_SIZE].mistake("It needs `lifecycle` beside it.")
    bucket = tenant.buckets.filter(name=name, state=BucketPhase.READY).first()
    if bucket is None:
        if other := Bucket.objects.filter(name=name).exclude(tenant=tenant).first():
            raise entry.mistake(f"The tenant {other.tenant.name!r} has a bucket of this name. Choose another name.")
        lock = fields.get("object_lock")
        is_locked = lock is not None and not lock.is_null and (not lock.is_scalar or lock.boolean())
        bucket = buckets.create(
            name, tenant_id=tenant.pk, region=regional.region, object_lock=is_locked, origin=origin, regional=regional
        )
        if name in _FIELDS:
            run.warn(entry, "This is a new bucket. If it was meant as a setting, indent it below its bucket.")
        run.note("create", entry, "with object lock" if is_locked else "")
    regional.require(bucket.region.name)
    if quota := run.limits(fields, bucket, QUOTA_FIELDS):
        buckets.set_quota(bucket, quota, origin=origin)
    if (field := fields.get("public_read")) and run.differs(field, bucket.public_read, field.boolean()):
        buckets.set_public_access(bucket, allowed=field.boolean(), origin=origin)
    if (field := fields.get("profile")) and run.differs(field, bucket.profile or Bucket.DEFAULT_PROFILE, field.text()):
        buckets.set_profile(bucket, field.text(), origin=origin)
    if field := fields.get("compression"):
        choice = field.choice(*BucketCompression.values, "true", "false")  # Helm turns `on` and `off` into these.
        setting = BucketCompression({"true": "on", "false": "off"}.get(choice, choice))
        if run.differs(field, bucket.compression, setting.value):
            buckets.set_compression(bucket, setting, origin=origin)
    if (field := fields.get("relations")) and run.differs(field, bucket_relations.is_enabled(bucket), field.boolean()):
        bucket_relations.set_enabled(bucket, on=field.boolean(), origin=origin)
    return fields


def apply_s3_settings(run: Run, fields_by_bucket: Mapping[str, Fields]) -> None:
    """Apply the settings of all buckets, which may refer to each other.

    Some forbid others, in either order: a public policy must follow the removal of a block, but precede a new one.
    A setting that fails therefore gets another attempt after the rest.
    """
    pending = [(bucket, name) for name in SETTINGS for bucket, fields in fields_by_bucket.items() if name in fields]
    earlier_mistakes = len(run.mistakes)
    while True:
        failed = []
        for bucket, name in pending:
            mistakes = len(run.mistakes)
            with run.step(fields_by_bucket[bucket][name]):
                apply_setting(run, bucket, name, fields_by_bucket[bucket])
            if len(run.mistakes) > mistakes:
                failed.append((bucket, name))
        if len(failed) in (0, len(pending)):
            return
        pending = failed
        del run.mistakes[earlier_mistakes:]


def describe_bucket(gateway: SettingsGateway, bucket: Bucket) -> dict[str, Any]:
    own = {
        **{name: shown(name, getattr(bucket, name)) for name in QUOTA_FIELDS},
        "public_read": bucket.public_read or None,
        "profile": bucket.profile or None,
        "compression": None if bucket.compression == BucketCompression.DEFAULT else str(bucket.compression),
        "relations": bucket_relations.is_enabled(bucket) or None,
    }
    return {name: value for name, value in own.items() if value is not None} | dict(describe_settings(gateway, bucket))

"""Applies and describes buckets. `s3_settings` has the settings that S3 defines."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from anvil_site.apply.gateway import SettingsGateway
from anvil_site.apply.s3_settings import MINIMUM_SIZE, SETTINGS, apply_setting, describe_settings, is_restriction
from anvil_site.apply.source import Entry
from anvil_site.apply.transaction import Run, shown
from control.deployment import get_deployment
from control.models import Bucket, BucketPhase, Tenant
from control.models.bucket import BucketCompression
from control.relations import bucket_relations
from control.services.accounts.limits import QUOTA_FIELDS
from control.services.buckets import buckets

Fields = Mapping[str, Entry]
_OWN_SETTINGS: Final = ("public_read", "profile", "compression", "relations")
_SHARING_SETTINGS: Final = ("public_read", "relations", "policy", "acl", "replication")
_FIELDS: Final = (*SETTINGS, MINIMUM_SIZE, *QUOTA_FIELDS, *_OWN_SETTINGS)


def apply_bucket(run: Run, tenant: Tenant, name: str, entry: Entry) -> Fields:
    """Create the bucket if necessary, and apply Anvil's own settings. Return its fields for `apply_s3_settings`."""
    fields, origin, regional = entry.fields(_FIELDS), run.origin, get_deployment().regional
    if MINIMUM_SIZE in fields and "lifecycle" not in fields:
        raise fields[MINIMUM_SIZE].mistake("It needs `lifecycle` beside it.")
    bucket = tenant.buckets.filter(name=name, state=BucketPhase.READY).first()
    is_missing = bucket is None
    if bucket is None:
        if other := Bucket.objects.filter(name=name).exclude(tenant=tenant).first():
            raise entry.conflict(f"The tenant {other.tenant.name!r} has a bucket of this name. Choose another name.")
        lock = fields.get("object_lock")
        is_locked = lock is not None and not lock.is_null and (not lock.is_scalar or lock.boolean())
        bucket = buckets.create(
            name, tenant_id=tenant.pk, region=regional.region, object_lock=is_locked, origin=origin, regional=regional
        )
        if name in _FIELDS:
            run.warn(entry, "This is a new bucket. If it was meant as a setting, indent it below its bucket.")
        run.note("create", entry, "with object lock" if is_locked else "")
    if sharing := {each: fields[each].json_value() for each in _SHARING_SETTINGS if each in fields}:
        run.guard_access(entry, "the deleted bucket", sharing, widens=is_missing and any(sharing.values()))
    if run.repeats(entry) and bucket.region.name != regional.region:
        run.warn(entry, f"The bucket has gone to {bucket.region.name!r}, so its settings were not compared.")
        return {}
    require_own_region(bucket, entry)
    with run.step(entry):
        if quota := run.limits(fields, bucket, QUOTA_FIELDS):
            buckets.set_quota(bucket, quota, origin=origin)
    for setting in (each for each in _OWN_SETTINGS if each in fields):
        with run.step(fields[setting]):
            _apply_own_setting(run, bucket, setting, fields[setting])
            run.declare(setting, bucket)
    return fields


def require_own_region(bucket: Bucket, entry: Entry) -> None:
    regional = get_deployment().regional
    if (region := bucket.region.name) != regional.region:
        raise entry.conflict(
            f"The bucket {bucket.name!r} is in the region {region!r}, and this run covers {regional.region!r}. Put it "
            f"into a file for that region, and apply that with `anvil apply --region {region}`."
        )
    regional.check_database()


def _apply_own_setting(run: Run, bucket: Bucket, name: str, field: Entry) -> None:
    if name in _SHARING_SETTINGS and field.boolean():
        is_on = bucket.public_read if name == "public_read" else bucket_relations.is_enabled(bucket)
        run.guard_access(field, "this setting", widens=not is_on)
    match name:
        case "public_read" if run.differs(field, bucket.public_read, field.boolean()):
            if field.boolean():
                run.require_restrictions(field)
            buckets.set_public_access(bucket, allowed=field.boolean(), origin=run.origin)
        case "profile" if run.differs(field, bucket.profile or Bucket.DEFAULT_PROFILE, field.text()):
            buckets.set_profile(bucket, field.text(), origin=run.origin)
        case "compression":
            choice = field.choice(*BucketCompression.values, "true", "false")  # Helm turns `on` and `off` into these.
            setting = BucketCompression({"true": "on", "false": "off"}.get(choice, choice))
            if run.differs(field, bucket.compression, setting.value):
                buckets.set_compression(bucket, setting, origin=run.origin)
        case "relations" if run.differs(field, bucket_relations.is_enabled(bucket), field.boolean()):
            if field.boolean():
                run.require_restrictions(field)
            bucket_relations.set_enabled(bucket, on=field.boolean(), origin=run.origin)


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
            break
        pending = failed
        del run.mistakes[earlier_mistakes:]
    for bucket, name in failed:
        if is_restriction(name, entry := fields_by_bucket[bucket][name]):
            run.unrestricted.add(entry.path.removesuffix(f".buckets.{bucket}.{name}"))


def describe_bucket(gateway: SettingsGateway, bucket: Bucket) -> dict[str, Any]:
    own = {
        **{name: shown(name, getattr(bucket, name)) for name in QUOTA_FIELDS},
        "public_read": bucket.public_read or None,
        "profile": bucket.profile or None,
        "compression": None if bucket.compression == BucketCompression.DEFAULT else str(bucket.compression),
        "relations": bucket_relations.is_enabled(bucket) or None,
    }
    return {name: value for name, value in own.items() if value is not None} | dict(describe_settings(gateway, bucket))

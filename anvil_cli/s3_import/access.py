"""Imports the policy and the public access block, in an order that never opens the target wider than the source."""

from __future__ import annotations

from dataclasses import replace
from itertools import islice
from typing import Final

from anvil.s3.client import ObjectPath
from anvil.s3.connection import S3Connection
from anvil.s3.errors import CommandFailed, S3ResponseError
from anvil_cli.s3_import.context import ImportContext
from anvil_cli.s3_import.documents import element, equivalent, read_xml, xml_text
from anvil_cli.s3_import.journal import SettingRecord
from anvil_cli.s3_import.policies import (
    PolicyTranslation,
    parse_statements,
    statement_name,
    translate_minio_policy,
    translate_policy,
)
from anvil_cli.s3_import.report import ImportConflict, ImportOutcome
from anvil_cli.s3_import.settings import SettingsSync
from anvil_cli.s3_import.stores import ImportSource, S3Store
from dataplane.access.policy.minio import RawStatement

_BLOCK: Final = "publicAccessBlock"
_FLAGS: Final = ("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets")
_IGNORE_ACLS: Final = "IgnorePublicAcls"
_SAMPLES: Final = 5
"""The number of objects under each public prefix that are requested anonymously."""


class AccessSync:
    def __init__(self, context: ImportContext, settings: SettingsSync) -> None:
        self._context = context
        self._settings = settings
        self._policy = PolicyTranslation()
        self._is_migration = context.options.is_minio_migration
        self._block: set[str] = set()
        self._is_policy_pending = False

    def before_objects(self) -> None:
        """Apply everything that restricts reading. Raises `CommandFailed` if objects must not be copied."""
        self._restrict_reading()
        context = self._context
        if self._is_migration and _BLOCK not in context.options.skip:
            with context.report.attempt(context.setting_name(_BLOCK)):
                self._ignore_public_acls()

    def _restrict_reading(self) -> None:
        context, skip = self._context, self._context.options.skip
        if "policy" not in skip:
            self._read_policy()
        if _BLOCK not in skip:
            self._block = self._flags(context.source)
            self._detect_account_block()
            # BlockPublicPolicy would refuse a public policy that the source already had when the flag was set.
            self._tighten(self._block - {"BlockPublicPolicy"})
        if "policy" in skip:
            return
        if self._settings.read(context.target, "policy") is None:
            self._require_private()
        policy = self._policy
        is_new = not equivalent(policy.text(policy.statements), context.journal.setting("policy").source)
        is_equal = equivalent(policy.text(policy.statements), self._settings.read(context.target, "policy"))
        # A new Deny of writes, as on a source that is frozen for the cut-over, would stop the import's own writes.
        self._is_policy_pending = is_new and not is_equal and policy.denies_writes and not self._is_migration
        is_imported = self._sync(policy.without_writes() if self._is_policy_pending else policy.statements)
        if not is_imported or not policy.allows:
            self._require_private()

    def after_objects(self) -> None:
        context = self._context
        if self._is_policy_pending:
            with context.report.attempt(context.setting_name("policy")):
                self._is_policy_pending = False
                self._sync(self._policy.statements)
        if _BLOCK not in context.options.skip:
            with context.report.attempt(context.setting_name(_BLOCK)):
                expected = self._block | ({_IGNORE_ACLS} if self._is_migration else set())
                if own := self._tighten(self._block) - expected:
                    detail = f"the target also has {', '.join(sorted(own))}; an import never turns these off"
                    context.report.add(ImportOutcome.KEPT, context.setting_name(_BLOCK), detail)

    @property
    def allows_anyone(self) -> bool:
        """Whether the imported policy has an Allow statement."""
        return bool(self._policy.allows)

    def _read_policy(self) -> None:
        context = self._context
        text = context.source.document(context.path, "policy")
        if not self._is_migration:
            self._policy = translate_policy(text)
            if context.source_product.startswith("minio"):
                self._policy.deny_versions()
            return
        try:
            self._policy = translate_minio_policy(text)
        except CommandFailed:
            self._withdraw_allows()
            raise
        for detail in self._policy.changed:
            context.report.add(ImportOutcome.CHANGED, context.setting_name("policy"), detail)

    def _ignore_public_acls(self) -> None:
        """Keep uploads with a public ACL private, as MinIO does. This is done once, so that it can be undone."""
        context, flag = self._context, _IGNORE_ACLS
        if context.journal.setting(flag).source is None:
            if flag not in self._flags(context.target):
                self._settings.require_only_imports(_BLOCK, f"{flag}, which keeps uploads private as in MinIO,")
                self._tighten({flag})
            context.journal.save_setting(flag, SettingRecord("true", "true"))

    def _sync(self, statements: list[RawStatement]) -> bool:
        statements = self._without_widening(statements)
        context, policy = self._context, replace(self._policy, statements=statements)

        def apply() -> list[str]:
            binds_more = context.source_product.startswith("minio") and not self._is_migration
            if policy.denies and binds_more and not self._is_policy_pending:
                detail = "its Deny statements now apply to all callers; MinIO applies them only to anonymous ones"
                context.report.add(ImportOutcome.CHANGED, context.setting_name("policy"), detail)
            if self._settings.try_write("policy", policy.text(statements)) is None:
                return []
            try:
                return self._settings.write_parts("policy", policy.denies, policy.allows, policy.text, statement_name)
            except S3ResponseError as error:
                self._withdraw_allows()
                raise CommandFailed(
                    f"the target refuses the policy's Deny statements ({error}); put an equivalent policy at the "
                    "target and use --skip policy"
                ) from error

        is_imported = self._settings.sync("policy", policy.text(statements), apply)
        if is_imported and not self._is_policy_pending:
            for detail in policy.left_out:
                context.report.add(ImportOutcome.LEFT_OUT, context.setting_name("policy"), detail)
        return is_imported

    def _without_widening(self, statements: list[RawStatement]) -> list[RawStatement]:
        """If the target has objects of its own, apply only the changes that restrict access."""
        context = self._context
        if not self._settings.would_write("policy", self._policy.text(statements)):
            return statements
        parse = parse_statements if self._is_migration else translate_policy
        present = parse(self._settings.read(context.target, "policy"))
        narrowed = [each for each in statements if each.get("Effect") != "Allow" or each in present.allows]
        narrowed += [each for each in present.denies if each not in statements]
        try:
            if narrowed != statements:
                self._settings.require_only_imports("policy", "the wider access")
        except ImportConflict as error:
            if not self._is_policy_pending:
                context.report.add_error(context.setting_name("policy"), error)
            return narrowed
        return statements

    def _withdraw_allows(self) -> None:
        """Remove what an earlier import allowed, since the source now has a Deny that the target cannot apply."""
        earlier = translate_policy(self._settings.read(self._context.target, "policy"))
        self._settings.sync("policy", earlier.text(earlier.denies))

    def _require_private(self) -> None:
        status = read_xml(self._context.target, self._context.path, "policyStatus")
        if status is not None and status.findtext("IsPublic", "").lower() == "true":
            raise ImportConflict(
                "the target bucket is public by a setting that does not come from the source; make it private, or "
                "accept that with --skip policy"
            )

    def _flags(self, store: ImportSource) -> set[str]:
        root = read_xml(store, self._context.path, _BLOCK)
        return {flag for flag in _FLAGS if root is not None and root.findtext(flag, "").lower() == "true"}

    def _tighten(self, flags: set[str]) -> set[str]:
        """Enable these flags in the target's public access block, and return all flags that are now enabled."""
        present = self._flags(self._context.target)
        if not flags <= present:
            values = {flag: str(flag in flags | present).lower() for flag in _FLAGS}
            self._settings.write(_BLOCK, xml_text(element("PublicAccessBlockConfiguration", **values)))
        return flags | present

    def _detect_account_block(self) -> None:
        """Detect an account-wide public access block on AWS, which shows only in responses to anonymous requests."""
        context, source = self._context, self._context.source
        if "RestrictPublicBuckets" in self._block or context.source_product.startswith("minio"):
            return
        assert isinstance(source, S3Store)
        places = [
            ObjectPath(context.place.bucket, each.key)
            for prefix in self._policy.public_prefixes()
            for each in islice(source.objects(ObjectPath(context.place.bucket, prefix)), _SAMPLES)
        ]
        if places and all(_refuses_anonymous(source, place) for place in places):
            self._block.add("RestrictPublicBuckets")
            detail = (
                "the source refuses anonymous reads that its policy allows, so RestrictPublicBuckets is on; "
                f"to open the bucket, turn it off and use --skip {_BLOCK}"
            )
            context.report.add(ImportOutcome.CHANGED, context.setting_name(_BLOCK), detail)


def _refuses_anonymous(store: S3Store, place: ObjectPath) -> bool:
    anonymous = S3Connection(store.connection.endpoint._replace(credential=None))
    try:
        anonymous.request("HEAD", f"/{place}")
    except S3ResponseError as error:
        return error.http_status in (401, 403)
    finally:
        anonymous.close()
    return False

"""Copies bucket settings from the source to the target, unless they were changed at the target."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from datetime import datetime
from typing import Final, TypeVar
from xml.etree.ElementTree import Element

from anvil.s3.client import ObjectPath
from anvil.s3.errors import S3ResponseError
from anvil_cli.s3_import.context import ImportContext
from anvil_cli.s3_import.documents import canonical, element, equivalent, parse, read_xml, write, xml_text
from anvil_cli.s3_import.encryption import default_encryption_xml
from anvil_cli.s3_import.journal import SettingRecord
from anvil_cli.s3_import.lifecycle import lifecycle_text, rule_name, translate_rules
from anvil_cli.s3_import.listing import list_versions
from anvil_cli.s3_import.minio_admin import MinioAdminClient
from anvil_cli.s3_import.report import ImportConflict, ImportOutcome
from anvil_cli.s3_import.stores import ImportSource

Part = TypeVar("Part")

PLAIN_SETTINGS: Final = ("ownershipControls", "cors", "tagging", "website")
"""The settings that are copied without translation."""
_NEEDS_OWN_BUCKET: Final = ("object-lock", "ownershipControls")
"""The settings that, like Allow statements and lifecycle rules, must apply only to imported objects."""
_PROPAGATION_SECONDS: Final = 1.0
"""The time until all processes of the target apply a changed setting."""


class SettingsSync:
    def __init__(self, context: ImportContext, bucket_created: datetime) -> None:
        self._context = context
        self._bucket_created = bucket_created
        self._effective_at = 0.0

    def read(self, store: ImportSource, name: str) -> str | None:
        """Return a setting in a form that is comparable across stores, or None if it is as in a new bucket."""
        if name == "policy":
            return store.document(self._context.path, name)
        if name == "quota":
            size = store.quota(self._context.place.bucket)
            return str(size) if size else None
        root = read_xml(store, self._context.path, name)
        if root is None or (name == "object-lock" and root.find("Rule/DefaultRetention/Mode") is None):
            return None
        if name == "versioning":
            status = root.findtext("Status")
            return xml_text(element(root.tag, Status=status)) if status in ("Enabled", "Suspended") else None
        if name == "lifecycle":
            # A transition to one of the target's tiers is a change at the target, which must not be overwritten.
            return lifecycle_text(translate_rules(root, keep_tiers=store is self._context.target).rules)
        return default_encryption_xml(root) if name == "encryption" else xml_text(root)

    def write(self, name: str, text: str | None) -> None:
        if name == "object-lock" and text is None:
            text = xml_text(element("ObjectLockConfiguration", ObjectLockEnabled="Enabled"))
        if name == "quota":
            MinioAdminClient(self._context.target).set_quota(self._context.place.bucket, int(text or 0))
        else:
            write(self._context.target, self._context.path, name, text)
        self._effective_at = time.monotonic() + _PROPAGATION_SECONDS

    def wait_until_effective(self) -> None:
        time.sleep(max(0.0, self._effective_at - time.monotonic()))

    def copy(self, name: str, read: Callable[[], str | None] | None = None) -> None:
        """Copy a bucket setting that the objects do not depend on, and record a failure in the import report."""
        context = self._context
        if name not in context.options.skip:
            with context.report.attempt(context.setting_name(name)):
                wanted = read() if read else self.read(context.source, name)
                if name in _NEEDS_OWN_BUCKET and wanted is not None and self.would_write(name, wanted):
                    self.require_only_imports(name, "it")
                self.sync(name, wanted)

    def copy_quota(self, *, only_if_raised: bool = False) -> None:
        context = self._context
        if not context.options.is_minio_migration or "quota" in context.options.skip:
            return
        with context.report.attempt(context.setting_name("quota")):
            wanted, imported = self.read(context.source, "quota"), context.journal.setting("quota").source
            is_raised = imported is not None and (wanted is None or int(wanted) > int(imported))
            if not only_if_raised or (is_raised and self.would_write("quota", wanted)):
                self.sync("quota", wanted)

    def would_write(self, name: str, wanted: str | None) -> bool:
        """Return whether `sync` would change the target."""
        present, record = self.read(self._context.target, name), self._context.journal.setting(name)
        is_new = not equivalent(wanted, present) and not equivalent(wanted, record.source)
        return is_new and equivalent(present, record.target)

    def require_only_imports(self, name: str, change: str) -> None:
        """Raise `ImportConflict` if the target bucket, also outside the prefix, has an object that no import wrote."""
        context = self._context
        for version in list_versions(context.target, ObjectPath(context.place.bucket)):
            record = context.journal.record_of_target(version)
            is_import = record.matches_target(version) if record else version.predates(self._bucket_created)
            if not is_import and not version.is_marker:
                raise ImportConflict(
                    f"{change} would also apply to objects that no import wrote, such as {version.place}; "
                    f"set it at the target yourself, or use --skip {name}"
                )

    def sync(self, name: str, wanted: str | None, apply: Callable[[], Sequence[str]] | None = None) -> bool:
        """Change a target bucket's setting to `wanted`. If it changed only at the target, keep it and return False.

        `apply` writes the setting and describes the parts that the target refused. Raises `ImportConflict` if both
        sides have changed the setting differently.
        """
        context, label = self._context, self._context.setting_name(name)
        present, record = self.read(context.target, name), context.journal.setting(name)
        if equivalent(wanted, present):
            record = SettingRecord(wanted, present)
        elif not equivalent(present, record.target):
            if not equivalent(wanted, record.source):
                raise ImportConflict(
                    "the target has a setting of its own that differs from the source's; make them equal"
                    + ("" if name == "versioning" else f", or keep it with --skip {name}")
                )
            context.report.add(ImportOutcome.KEPT, label, "it was set at the target")
            return False
        elif not equivalent(wanted, record.source):
            if apply is None:
                self.write(name, wanted)
            refused = apply() if apply else ()
            record = SettingRecord(wanted, self.read(context.target, name), refused)
        context.journal.save_setting(name, record)
        for detail in record.refused:
            context.report.add(ImportOutcome.LEFT_OUT, label, detail)
        return True

    def write_parts(
        self,
        name: str,
        required: list[Part],
        optional: list[Part],
        text: Callable[[list[Part]], str | None],
        describe: Callable[[Part], str],
    ) -> list[str]:
        """Write a setting that consists of the `required` parts and each `optional` part that the target accepts.

        Return a message for each rejected part.
        """
        refused, accepted = [], list(required)
        self.write(name, text(accepted))
        for part in optional:
            if (error := self.try_write(name, text([*accepted, part]))) is None:
                accepted.append(part)
            else:
                refused.append(f"{describe(part)}: {error}")
        return refused

    def try_write(self, name: str, text: str | None) -> S3ResponseError | None:
        """Write a setting, and return the error if the target rejects its content. Other errors are raised."""
        try:
            self.write(name, text)
        except S3ResponseError as error:
            if error.http_status in (400, 501) or "BlockPublicPolicy" in str(error):
                return error
            raise
        return None

    def copy_lifecycle(self) -> None:
        context, label = self._context, self._context.setting_name("lifecycle")
        if "lifecycle" in context.options.skip:
            return
        with context.report.attempt(label):
            translated = translate_rules(read_xml(context.source, context.path, "lifecycle"))
            translated.rules = self._without_new_rules(translated.rules)
            wanted = lifecycle_text(translated.rules)

            def apply() -> list[str]:
                if self.try_write("lifecycle", wanted) is None:
                    return []
                return self.write_parts("lifecycle", [], translated.rules, lifecycle_text, rule_name)

            if self.sync("lifecycle", wanted, apply):
                for detail in translated.left_out:
                    context.report.add(ImportOutcome.LEFT_OUT, label, detail)

    def copy_notifications(self) -> None:
        """Copy the rules whose receivers the target knows. This comes after the objects, which must send no events."""
        context = self._context
        if not context.options.keeps_notifications or "notification" in context.options.skip:
            return
        with context.report.attempt(context.setting_name("notification")):
            root = read_xml(context.source, context.path, "notification")
            rules = [] if root is None else list(root)

            def apply() -> list[str]:
                return self.write_parts("notification", [], rules, _notification_text, _receiver)

            self.sync("notification", _notification_text(rules) if rules else None, apply)

    def _without_new_rules(self, rules: list[Element]) -> list[Element]:
        """Withhold new rules if they would delete the target's own objects. Removed rules are removed anyway."""
        context = self._context
        if not self.would_write("lifecycle", lifecycle_text(rules)):
            return rules
        text = self.read(context.target, "lifecycle")
        present = {canonical(rule) for rule in (() if text is None else parse(text))}
        known = [rule for rule in rules if canonical(rule) in present]
        try:
            if len(known) < len(rules):
                self.require_only_imports("lifecycle", "a new rule")
        except ImportConflict as error:
            context.report.add_error(context.setting_name("lifecycle"), error)
            return known
        return rules


def _notification_text(rules: list[Element]) -> str:
    return xml_text(element("NotificationConfiguration", *rules))


def _receiver(rule: Element) -> str:
    receiver = rule.findtext("Queue", "an unknown receiver")
    return f"the rule for {receiver} needs that target's MINIO_NOTIFY_* variables, and an event that Anvil sends"

"""Finds and reports the settings and ACLs that an import never copies."""

from __future__ import annotations

from typing import Final
from xml.etree.ElementTree import Element

from anvil.s3.errors import CommandFailed, FatalError
from anvil_cli.s3_import.context import ImportContext
from anvil_cli.s3_import.documents import read_xml
from anvil_cli.s3_import.listing import ImportListingEntry
from anvil_cli.s3_import.report import ImportOutcome

_NOT_COPIED: Final = {
    "notification": ("*/Event", "its receivers belong to the source"),
    "replication": ("Rule", "its destinations belong to the source"),
    "logging": ("LoggingEnabled", "its destination needs a permission at the target"),
    "inventory": ("InventoryConfiguration", "inventory reports are not supported"),
    "requestPayment": ("Payer[.='Requester']", "Requester Pays is not supported"),
}
"""For each subresource, an element that shows that it is in use, and the reason why it is not copied."""
NAMES: Final = (*_NOT_COPIED, "acl", "quota")


class OmissionReporter:
    def __init__(self, context: ImportContext) -> None:
        self._context = context
        self.bucket_owner = ""
        """The id of the source bucket's owner, or "" if object owners and ACLs need not be checked."""

    def read_owner(self) -> None:
        """Read the source bucket's owner and report the grants in its ACL. May raise `CommandFailed`."""
        context = self._context
        if "acl" in context.options.skip or context.source_product.startswith("minio"):  # MinIO has no ACLs.
            return
        ownership = read_xml(context.source, context.path, "ownershipControls")
        if ownership is not None and ownership.findtext("Rule/ObjectOwnership") == "BucketOwnerEnforced":
            return
        acl = read_xml(context.source, context.path, "acl")
        self.bucket_owner = "" if acl is None else acl.findtext("Owner/ID", "")
        self._report_grants(context.setting_name("acl"), acl)

    def report_settings(self) -> None:
        context = self._context
        handled = context.options.skip | ({"notification"} if context.options.keeps_notifications else set())
        for name, (sign, reason) in _NOT_COPIED.items():
            if name not in handled:
                with context.report.attempt(context.setting_name(name)):
                    root = read_xml(context.source, context.path, name)
                    if root is not None and root.find(sign) is not None:
                        context.report.add(ImportOutcome.LEFT_OUT, context.setting_name(name), reason)
        if context.options.is_minio_migration:
            self._report_versioning_exclusions()
        elif "quota" not in context.options.skip and context.source_product.startswith("minio"):
            self._report_quota()

    def report_acl(self, version: ImportListingEntry) -> None:
        context = self._context
        if self.bucket_owner and not version.is_marker:
            with context.report.attempt(f"{version}, ACL"):
                self._report_grants(version, read_xml(context.source, f"/{version.place}", "acl", version.query))

    def _report_grants(self, name: object, acl: Element | None) -> None:
        if acl is None or not acl.findtext("Owner/ID"):  # Garage has no owners, and shows its access keys as grants.
            return
        grants = [
            f"{grant.findtext('Permission')} for {grantee}"
            for grant in acl.iter("Grant")
            for grantee in (grant.findtext(f"Grantee/{kind}") for kind in ("ID", "URI", "EmailAddress"))
            if grantee and grantee not in (acl.findtext("Owner/ID"), self.bucket_owner)
        ]
        if grants:
            self._context.report.add(ImportOutcome.LEFT_OUT, name, f"the ACL grants {', '.join(grants)}")

    def _report_versioning_exclusions(self) -> None:
        context = self._context
        root = read_xml(context.source, context.path, "versioning")
        if root is not None and (
            root.find("ExcludedPrefixes") is not None or root.findtext("ExcludeFolders") == "true"
        ):
            detail = "the prefixes and folders that MinIO excludes are versioned too; add a lifecycle rule for them"
            context.report.add(ImportOutcome.CHANGED, context.setting_name("versioning"), detail)

    def _report_quota(self) -> None:
        context, name = self._context, self._context.setting_name("quota")
        try:
            size = context.source.quota(context.place.bucket)
        except FatalError:
            raise
        except CommandFailed as error:
            context.report.add(ImportOutcome.LEFT_OUT, name, f"it cannot be read ({error}); use --skip quota")
            return
        if size:
            command = f"anvil admin buckets set-quota --bucket {context.place.bucket} --bytes {size}"
            context.report.add(ImportOutcome.LEFT_OUT, name, f"S3 cannot set a quota; run `{command}`")

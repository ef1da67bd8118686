"""Parses and serializes the documents for listing and creating buckets, and for their location and versioning."""

from __future__ import annotations

from collections.abc import Sequence

from dataplane.contracts.buckets import BucketRecord, ListedBucket, Versioning
from dataplane.contracts.minio_differences import MinioDifference
from s3gateway.http.errors import S3Error, not_implemented
from s3gateway.http.headers import last_modified_text
from s3gateway.http.minio_clients import minio_refusal
from s3gateway.shapes.tagging import MAX_BUCKET_TAGS, parse_tag_set
from s3gateway.xml.reader import Element
from s3gateway.xml.writer import XmlWriter, escape


def write_owner(xml: XmlWriter, tenant_name: str, element: str = "Owner") -> None:
    """Write an owner element, using the tenant's name as both the canonical ID and the display name."""
    xml.open(element)
    xml.text("ID", tenant_name)
    xml.text("DisplayName", tenant_name)
    xml.close(element)


def buckets_document(
    buckets: Sequence[BucketRecord | ListedBucket],
    owner: str,
    *,
    regions: bool,
    prefix: str | None,
    next_token: str | None,
) -> bytes:
    """Serialize `ListAllMyBucketsResult`. `regions` adds each bucket's region, as S3 does if any parameter was sent."""
    xml = XmlWriter("ListAllMyBucketsResult")
    write_owner(xml, owner)
    xml.open("Buckets")
    for bucket in buckets:
        xml.open("Bucket")
        xml.text("Name", bucket.name)
        xml.text("CreationDate", last_modified_text(bucket.created_at))
        if regions:
            xml.text("BucketRegion", bucket.region)
        xml.close("Bucket")
    xml.close("Buckets")
    xml.optional("ContinuationToken", next_token)
    xml.optional("Prefix", prefix)
    return xml.document()


def parse_new_bucket(root: Element) -> tuple[str, dict[str, str]]:
    """Parse a `CreateBucketConfiguration` into its location constraint ("" if absent) and tags."""
    root.require_name("CreateBucketConfiguration")
    if root.child("Bucket") is not None or root.child("Location") is not None:
        raise not_implemented("A directory bucket (CreateBucketConfiguration/Bucket)")
    tags = root.child("Tags")
    return root.text_of("LocationConstraint", "") or "", {} if tags is None else parse_tag_set(tags, MAX_BUCKET_TAGS)


def location_document(region: str) -> bytes:
    """Serialize a `LocationConstraint`. As in S3, it is empty for us-east-1."""
    xml = XmlWriter("LocationConstraint")
    if region != "us-east-1":
        xml.raw(escape(region))
    return xml.document()


def abac_document() -> bytes:
    xml = XmlWriter("AbacStatus")
    xml.text("Status", "Disabled")
    return xml.document()


def default_storage_class_document() -> bytes:
    xml = XmlWriter("DefaultStorageClassConfiguration")
    xml.text("DefaultStorageClass", "STANDARD")
    return xml.document()


def parse_versioning(root: Element) -> Versioning:
    root.require_name("VersioningConfiguration")
    mfa_delete = root.text_of("MfaDelete", root.text_of("MFADelete", "Disabled"))
    if mfa_delete not in ("Enabled", "Disabled"):
        raise root.malformed("needs Enabled or Disabled in <MfaDelete>")
    if mfa_delete == "Enabled":
        raise not_implemented("MFA delete (VersioningConfiguration/MfaDelete)")
    if root.child("ExcludedPrefixes") is not None or (root.text_of("ExcludeFolders") or "").lower() in ("true", "1"):
        raise minio_refusal(MinioDifference.VERSIONING_EXCLUSIONS)
    match root.text_of("Status"):
        case "Enabled":
            return Versioning.ENABLED
        case "Suspended":
            return Versioning.SUSPENDED
        case None:
            raise S3Error("IllegalVersioningConfigurationException")
        case _:
            raise root.malformed("needs Enabled or Suspended in <Status>")


def versioning_document(versioning: Versioning) -> bytes:
    xml = XmlWriter("VersioningConfiguration")
    if versioning is Versioning.ENABLED:
        xml.text("Status", "Enabled")
    elif versioning is Versioning.SUSPENDED:
        xml.text("Status", "Suspended")
    return xml.document()

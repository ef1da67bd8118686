"""Refuses the elements of a request's document that no parser reads, so that they are never dropped silently.

An outline names the children that an element may have. Documents without an outline are stored whole, or their parsers
check each element themselves: lifecycle rules, replication rules and the public access block.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import Final

from dataplane.contracts.checksums import ChecksumAlgorithm
from s3gateway.http.errors import not_implemented
from s3gateway.xml.reader import Element, parse


class _Special(enum.Enum):
    NOT_IMPLEMENTED = enum.auto()
    """S3 has the element, but Anvil lacks its feature."""
    UNCHECKED = enum.auto()
    """The parser deals with the element as a whole."""


type Outline = Mapping[str, "Outline | _Special"]
_NOT_IMPLEMENTED, _UNCHECKED = _Special.NOT_IMPLEMENTED, _Special.UNCHECKED


def _of(texts: str = "", **others: Outline | _Special) -> Outline:
    """Return an outline. `texts` names the children that hold only text, separated by spaces."""
    return {name: {} for name in texts.split()} | others


_TAGS = _of(Tag=_of("Key Value"))
_GRANTS = _of(Grant=_of("Permission", Grantee=_of("ID DisplayName EmailAddress URI Type")))
_KEY_FILTER = _of(S3Key=_of(FilterRule=_of("Name Value")))
_CHECKSUMS = " ".join(f"Checksum{algorithm.name}" for algorithm in ChecksumAlgorithm)
_CSV = "FieldDelimiter RecordDelimiter QuoteCharacter QuoteEscapeCharacter"
_SELECT = _of(
    "Expression ExpressionType",
    RequestProgress=_of("Enabled"),
    ScanRange=_of("Start End"),
    InputSerialization=_of(
        "CompressionType Parquet",
        CSV=_of(f"{_CSV} FileHeaderInfo Comments AllowQuotedRecordDelimiter"),
        JSON=_of("Type"),
    ),
    OutputSerialization=_of(CSV=_of(f"{_CSV} QuoteFields"), JSON=_of("RecordDelimiter IncludeNulls")),
)

OUTLINES: Final[Mapping[str, Outline]] = {
    "AccessControlPolicy": _of(Owner=_of("ID DisplayName"), AccessControlList=_GRANTS),
    "BucketLoggingStatus": _of(
        LoggingEnabled=_of(
            "TargetBucket TargetPrefix LoggingType ObjectRollTime RecordsBatchSize",
            TargetGrants=_GRANTS,
            TargetObjectKeyFormat=_of("SimplePrefix", PartitionedPrefix=_of("PartitionDateSource")),
            Filter=_KEY_FILTER,
        )
    ),
    # Some clients send the entries of ListParts back whole.
    "CompleteMultipartUpload": _of(Part=_of(f"PartNumber ETag LastModified Size {_CHECKSUMS}")),
    "CORSConfiguration": _of(CORSRule=_of("ID AllowedHeader AllowedMethod AllowedOrigin ExposeHeader MaxAgeSeconds")),
    "CreateBucketConfiguration": _of("LocationConstraint", Tags=_TAGS, Bucket=_UNCHECKED, Location=_UNCHECKED),
    "Delete": _of("Quiet", Object=_of("Key VersionId ETag LastModifiedTime Size")),
    "LegalHold": _of("Status"),
    "NotificationConfiguration": _of(
        TopicConfiguration=_of("Id Topic Event", Filter=_KEY_FILTER),
        QueueConfiguration=_of("Id Queue Event", Filter=_KEY_FILTER),
        CloudFunctionConfiguration=_of("Id CloudFunction Event", Filter=_KEY_FILTER),
        EventBridgeConfiguration=_UNCHECKED,
    ),
    "ObjectLockConfiguration": _of(
        "ObjectLockEnabled", Rule=_of(DefaultRetention=_of("Mode Days Years", DefaultEventHold=_NOT_IMPLEMENTED))
    ),
    "OwnershipControls": _of(Rule=_of("ObjectOwnership")),
    "RestoreRequest": _of(
        "Days Tier Description",
        GlacierJobParameters=_of("Tier"),
        Type=_NOT_IMPLEMENTED,
        SelectParameters=_NOT_IMPLEMENTED,
        OutputLocation=_NOT_IMPLEMENTED,
    ),
    "Retention": _of("Mode RetainUntilDate", EventHold=_NOT_IMPLEMENTED, EventHoldDuration=_NOT_IMPLEMENTED),
    "SelectObjectContentRequest": _SELECT,
    "SelectRequest": _SELECT,
    "ServerSideEncryptionConfiguration": _of(
        Rule=_of(
            "BucketKeyEnabled",
            ApplyServerSideEncryptionByDefault=_of("SSEAlgorithm KMSMasterKeyID"),
            BlockedEncryptionTypes=_of("EncryptionType"),
        )
    ),
    "Tagging": _of(TagSet=_TAGS),
    "TagResourceRequest": _of(Tags=_TAGS),
    "VersioningConfiguration": _of("Status MfaDelete MFADelete ExcludeFolders", ExcludedPrefixes=_UNCHECKED),
    "WebsiteConfiguration": _of(
        IndexDocument=_of("Suffix"),
        ErrorDocument=_of("Key"),
        RedirectAllRequestsTo=_of("HostName Protocol"),
        RoutingRules=_of(
            RoutingRule=_of(
                Condition=_of("HttpErrorCodeReturnedEquals KeyPrefixEquals"),
                Redirect=_of("HostName HttpRedirectCode Protocol ReplaceKeyPrefixWith ReplaceKeyWith"),
            )
        ),
    ),
}
"""The outlines by the name of the root element."""
_LIST_ITEMS: Final = frozenset(
    (
        *("AllowedHeader", "AllowedMethod", "AllowedOrigin", "CORSRule", "ExposeHeader"),
        *("CloudFunctionConfiguration", "QueueConfiguration", "TopicConfiguration", "Event", "FilterRule"),
        *("EncryptionType", "ExcludedPrefixes", "Grant", "Object", "Part", "RoutingRule", "Tag"),
    )
)
"""The elements that may occur more than once in their parent."""


def parse_request(data: bytes) -> Element:
    """Parse a client's document as `parse` does.

    Also raises MalformedXML for an unknown or repeated element, and NotImplemented for one of a missing feature.
    """
    root = parse(data)
    if root.name in OUTLINES:
        _check(root, OUTLINES[root.name], "MalformedACLError" if root.name == "AccessControlPolicy" else "MalformedXML")
    return root


def _check(element: Element, outline: Outline, code: str) -> None:
    seen = set()
    for child in element.children:
        inner = outline.get(child.name)
        if inner is None:
            known = ", ".join(name for name, each in outline.items() if each is not _NOT_IMPLEMENTED) or "only text"
            raise child.malformed(f"is not allowed in <{element.name}>, which can contain {known}", code)
        if inner is _NOT_IMPLEMENTED:
            raise not_implemented(f"{element.name}/{child.name}", "Nothing was changed. Omit that element.")
        if child.name in seen and child.name not in _LIST_ITEMS:
            raise child.malformed(f"can occur only once in <{element.name}>", code)
        seen.add(child.name)
        if child.children and not isinstance(inner, _Special):
            _check(child, inner, code)

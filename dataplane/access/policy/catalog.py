"""The S3 actions that policies can name, their resource types, and the supported condition keys.

Sources: https://docs.aws.amazon.com/service-authorization/latest/reference/list_amazons3.html and
https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_condition-keys.html.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import Final

from dataplane.runtime.sized_cache import register_constants

PREFIX: Final = "s3:"


class ResourceType(enum.Enum):
    """The type of resource that an action applies to."""

    BUCKET = "bucket"
    OBJECT = "object"


_BUCKET_ACTIONS: Final = """
    CreateBucket DeleteBucket ListBucket ListBucketMultipartUploads ListBucketVersions
    GetAccelerateConfiguration PutAccelerateConfiguration
    GetAnalyticsConfiguration PutAnalyticsConfiguration
    GetBucketAbac PutBucketAbac GetBucketDefaultStorageClass PutBucketDefaultStorageClass
    GetBucketAcl PutBucketAcl
    GetBucketCORS PutBucketCORS
    GetBucketLocation
    GetBucketLogging PutBucketLogging
    CreateBucketMetadataTableConfiguration GetBucketMetadataTableConfiguration DeleteBucketMetadataTableConfiguration
    UpdateBucketMetadataAnnotationTableConfiguration UpdateBucketMetadataInventoryTableConfiguration
    UpdateBucketMetadataJournalTableConfiguration
    GetBucketNotification PutBucketNotification
    GetBucketObjectLockConfiguration PutBucketObjectLockConfiguration
    GetBucketOwnershipControls PutBucketOwnershipControls
    GetBucketPolicy PutBucketPolicy DeleteBucketPolicy GetBucketPolicyStatus
    GetBucketPublicAccessBlock PutBucketPublicAccessBlock
    GetBucketRequestPayment PutBucketRequestPayment
    GetBucketTagging PutBucketTagging ListTagsForResource TagResource UntagResource
    GetBucketVersioning PutBucketVersioning
    GetBucketWebsite PutBucketWebsite DeleteBucketWebsite
    GetEncryptionConfiguration PutEncryptionConfiguration
    GetIntelligentTieringConfiguration PutIntelligentTieringConfiguration
    GetInventoryConfiguration PutInventoryConfiguration
    GetLifecycleConfiguration PutLifecycleConfiguration
    GetMetricsConfiguration PutMetricsConfiguration
    GetReplicationConfiguration PutReplicationConfiguration
"""
_OBJECT_ACTIONS: Final = """
    GetObject GetObjectVersion PutObject DeleteObject DeleteObjectVersion RestoreObject
    AbortMultipartUpload ListMultipartUploadParts
    GetObjectAcl GetObjectVersionAcl PutObjectAcl PutObjectVersionAcl
    GetObjectAnnotation PutObjectAnnotation DeleteObjectAnnotation ListObjectAnnotations
    GetObjectAttributes GetObjectVersionAttributes
    GetObjectLegalHold PutObjectLegalHold
    GetObjectRetention PutObjectRetention BypassGovernanceRetention
    GetObjectTagging GetObjectVersionTagging PutObjectTagging PutObjectVersionTagging
    DeleteObjectTagging DeleteObjectVersionTagging
    GetObjectTorrent GetObjectVersionTorrent
    GetObjectVersionForReplication InitiateReplication ObjectOwnerOverrideToBucketOwner
    ReplicateDelete ReplicateObject ReplicateTags UpdateObjectEncryption
"""

ACTIONS: Final[Mapping[str, ResourceType]] = {
    **{PREFIX + name: ResourceType.BUCKET for name in _BUCKET_ACTIONS.split()},
    **{PREFIX + name: ResourceType.OBJECT for name in _OBJECT_ACTIONS.split()},
}
"""Every action that a bucket policy may name."""


def _actions(names: str) -> frozenset[str]:
    return frozenset(PREFIX + name for name in names.split())


_ALL: Final = frozenset((*ACTIONS, "s3:ListAllMyBuckets"))
_IAM_AND_STS: Final[frozenset[str]] = frozenset()
_RETAINING: Final = _actions("PutObject PutObjectRetention")
_LISTING: Final = _actions("ListBucket ListBucketVersions")
_VERSIONS: Final = frozenset(name for name in ACTIONS if "ObjectVersion" in name)
_WRITING: Final = _actions("PutObject")
_TAGGING: Final = _actions("PutObject PutObjectTagging PutObjectVersionTagging")
_WITH_ACL: Final = _actions("PutObject CreateBucket PutBucketAcl PutObjectAcl PutObjectVersionAcl")
_TAGGED: Final = _actions(
    "GetObject GetObjectVersion GetObjectAcl GetObjectVersionAcl PutObjectAcl PutObjectVersionAcl "
    "GetObjectAttributes GetObjectVersionAttributes GetObjectTagging GetObjectVersionTagging "
    "PutObjectTagging PutObjectVersionTagging DeleteObjectTagging DeleteObjectVersionTagging"
)

EXISTING_TAG: Final = "s3:existingobjecttag"
REQUEST_TAG: Final = "s3:requestobjecttag"
REQUEST_TAG_KEYS: Final = "s3:requestobjecttagkeys"
PRINCIPAL_TAG: Final = "aws:principaltag"
TAG_SUFFIXED_KEYS: Final = (
    EXISTING_TAG,
    REQUEST_TAG,
    PRINCIPAL_TAG,
    "aws:requesttag",
    "aws:resourcetag",
    "iam:resourcetag",
    "s3:accesspointtag",
)

EVALUATED_KEYS: Final[Mapping[str, frozenset[str]]] = {
    "anvil:S3Operation": _ALL,
    "aws:CurrentTime": _ALL,
    "aws:EpochTime": _ALL,
    "aws:MultiFactorAuthPresent": _ALL,
    "aws:PrincipalAccount": _ALL,
    "aws:PrincipalArn": _ALL,
    "aws:PrincipalIsAWSService": _ALL,
    "aws:PrincipalServiceName": _ALL,
    "aws:PrincipalServiceNamesList": _ALL,
    "aws:PrincipalTag": _ALL,
    "aws:PrincipalType": _ALL,
    "aws:Referer": _ALL,
    "aws:RequestedRegion": _ALL,
    "aws:ResourceAccount": _ALL,
    "aws:SecureTransport": _ALL,
    "aws:SourceAccount": _ALL,
    "aws:SourceArn": _ALL,
    "aws:SourceIdentity": _ALL,
    "aws:SourceIp": _ALL,
    "aws:TokenIssueTime": _ALL,
    "aws:UserAgent": _ALL,
    "aws:userid": _ALL,
    "aws:username": _ALL,
    "aws:ViaAWSService": _ALL,
    "s3:authType": _ALL,
    "s3:ResourceAccount": _ALL,
    "s3:signatureAge": _ALL,
    "s3:signatureversion": _ALL,
    "s3:TlsVersion": _ALL,
    "s3:x-amz-content-sha256": _ALL,
    "s3:if-match": _actions("PutObject DeleteObject DeleteObjectVersion"),
    "s3:if-none-match": _WRITING,
    "s3:ObjectCreationOperation": _WRITING,
    "s3:object-lock-legal-hold": _actions("PutObject PutObjectLegalHold"),
    "s3:object-lock-mode": _RETAINING,
    "s3:object-lock-remaining-retention-days": _RETAINING,
    "s3:object-lock-retain-until-date": _RETAINING,
    "s3:delimiter": _LISTING,
    "s3:max-keys": _LISTING,
    "s3:prefix": _LISTING,
    "s3:VersionId": _VERSIONS,
    "s3:ExistingObjectTag": _TAGGED,
    "s3:RequestObjectTag": _TAGGING,
    "s3:RequestObjectTagKeys": _TAGGING,
    "s3:x-amz-acl": _WITH_ACL,
    "s3:x-amz-grant-full-control": _WITH_ACL,
    "s3:x-amz-grant-read": _WITH_ACL,
    "s3:x-amz-grant-read-acp": _WITH_ACL,
    "s3:x-amz-grant-write": _WITH_ACL,
    "s3:x-amz-grant-write-acp": _WITH_ACL,
    "s3:x-amz-copy-source": _WRITING,
    "s3:x-amz-metadata-directive": _WRITING,
    "s3:x-amz-object-ownership": _actions("CreateBucket"),
    "s3:x-amz-server-side-encryption": _WRITING,
    "s3:x-amz-server-side-encryption-aws-kms-key-id": _WRITING,
    "s3:x-amz-server-side-encryption-customer-algorithm": _WRITING,
    "s3:x-amz-storage-class": _WRITING,
    "s3:x-amz-website-redirect-location": _WRITING,
    "aws:RequestTag": _IAM_AND_STS,
    "aws:ResourceTag": _IAM_AND_STS,
    "aws:TagKeys": _IAM_AND_STS,
    "iam:PermissionsBoundary": _IAM_AND_STS,
    "iam:PolicyARN": _IAM_AND_STS,
    "iam:ResourceTag": _IAM_AND_STS,
    "sts:authentication": _IAM_AND_STS,
    "sts:ExternalId": _IAM_AND_STS,
    "sts:RoleSessionName": _IAM_AND_STS,
    "sts:SourceIdentity": _IAM_AND_STS,
    "sts:TransitiveTagKeys": _IAM_AND_STS,
}
"""The S3 actions that can supply each condition key. In policies, tag keys are followed by `/name`."""

ABSENT_KEYS: Final = (
    "aws:AssumedRoot", "aws:CalledVia", "aws:CalledViaFirst", "aws:CalledViaLast", "aws:ChatbotSourceArn",
    "aws:Ec2InstanceSourcePrivateIPv4", "aws:Ec2InstanceSourceVpc", "aws:MultiFactorAuthAge", "aws:PrincipalOrgID",
    "aws:PrincipalOrgPaths", "aws:ResourceOrgID", "aws:ResourceOrgPaths", "aws:SourceOrgID", "aws:SourceOrgPaths",
    "aws:SourceOwner", "aws:SourceVpc", "aws:SourceVpcArn", "aws:SourceVpce", "aws:VpceAccount", "aws:VpceOrgID",
    "aws:VpceOrgPaths", "aws:VpcSourceIp", "iam:AssociatedResourceArn", "iam:AWSServiceName",
    "iam:OrganizationsPolicyId", "iam:PassedToService", "s3:AccessGrantsInstanceArn", "s3:AccessPointNetworkOrigin",
    "s3:AccessPointTag", "s3:DataAccessPointAccount", "s3:DataAccessPointArn", "s3:ExistingJobOperation",
    "s3:ExistingJobPriority", "s3:JobSuspendedCause", "s3:RequestJobOperation", "s3:RequestJobPriority",
    "sts:AWSServiceName", "sts:RequestContextProviders", "sts:TaskPolicyArn",
)  # fmt: skip
"""The keys for features that Anvil lacks, such as VPCs and organizations.

They are absent from every request, as they are on AWS when the feature is not used.
"""

KEYS_AS_WRITTEN: Final[Mapping[str, frozenset[str]]] = {**EVALUATED_KEYS, **dict.fromkeys(ABSENT_KEYS, _ALL)}

CONDITION_KEYS: Final[Mapping[str, frozenset[str]]] = {key.lower(): found for key, found in KEYS_AS_WRITTEN.items()}
"""The actions for each known condition key, indexed by `normalize_key`."""

VARIABLES: Final = frozenset(
    (
        "aws:currenttime",
        "aws:epochtime",
        "aws:principalaccount",
        "aws:principalarn",
        PRINCIPAL_TAG,
        "aws:principalorgid",
        "aws:principaltype",
        "aws:referer",
        "aws:requestedregion",
        "aws:resourceaccount",
        "aws:resourceorgid",
        "aws:sourceidentity",
        "aws:userid",
        "aws:useragent",
        "aws:username",
        "s3:prefix",
    )
)
"""The keys allowed in `${...}` policy variables. Each is single-valued and always known if a request has it."""


def normalize_key(name: str) -> str:
    """Lowercase a condition key but preserve the case of its tag name, such as `Team` in
    `s3:ExistingObjectTag/Team`.
    """
    key, slash, tag = name.partition("/")
    return key.lower() + slash + tag


def actions_for_key(key: str) -> frozenset[str] | None:
    """Return the actions that can supply a normalized condition key, or None if the key is unknown."""
    name, slash, tag = key.partition("/")
    if (name in TAG_SUFFIXED_KEYS) != bool(slash and tag):
        return None
    return CONDITION_KEYS.get(name)


register_constants(*CONDITION_KEYS.values())

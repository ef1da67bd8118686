"""Why cases of ceph/s3-tests fail here: rules for what many share, remarks for single ones. Pure."""

from __future__ import annotations

import re

_NOT_SERVED = (("torrents", r"GetObjectTorrent"),)
_RULES = tuple((f"Not served: {feature}", re.compile(pattern)) for feature, pattern in _NOT_SERVED)
_REFUSED = re.compile(r"NotImplemented|InvalidStorageClass")
_OF_AREA = {"SNS": "Another service: SNS"}
"""For cases that see the refusal of what their area is about only as a wrong status or a missing value."""
_OF_NAME = (("Not served: torrents", re.compile(r"torrent")),)
"""The same, where the area is wider than what is refused."""

_HEADER_COMES_BACK = "The suite removes a header, but botocore adds it again, and the request is valid."
_CEPH_ONLY = "A header or parameter that only Ceph has."
_PART_BEYOND = "400 `InvalidPart` for a missing part. AWS: 416 `InvalidPartNumber`."
_MADE_AGAIN = "409 when a bucket is created again with another ACL. AWS: 200 in us-east-1, and the ACL is reset."
_EXPIRY_OUT_OF_RANGE = "403 for an X-Amz-Expires out of range. AWS: 400 `AuthorizationQueryParametersError`."
_MARKER_IS_NOTHING = "Conditions apply to delete markers. AWS: they count as no object."
_IF_MATCH_OF_NOTHING = "204 for a delete with `If-Match` of a missing key. AWS: 404 `NoSuchKey`."
_PART_COUNT_IN_CHECKSUM = "A composite checksum ends in `-N` in GetObjectAttributes. AWS: it has no suffix there."
_TENANT_IN_NAME = "Buckets named `tenant:bucket`. AWS: bucket names are global."
_ABSENT_FIELD = "A form may omit a field that its POST policy has a condition for. AWS: 403."
_WRONG_KEY = "400 for a read with the wrong customer key. AWS: 403 `AccessDenied`."
_SSE_S3_ANYWAY = "No default encryption. AWS: every bucket has SSE-S3."
_BOTH_SIDES = "A trust policy suffices for a role of another account. AWS: the user also needs `sts:AssumeRole`."
_PRINCIPAL_OF_A_ROLE = "A `Principal` in a role's permissions. AWS: 400 `MalformedPolicyDocument`."
_TO_A_USER = "ACLs for a single user, which only Ceph has."
_RESOURCE_TAG = "The condition key `s3:ResourceTag` for tags of a bucket, which only Ceph has. Here it is refused."
_ANY_APPLICATION = "A role trusts every application of a provider that has no client IDs. Here it is refused."
_NO_FALSE_MARKER = "`x-amz-delete-marker: false`, which AWS never sends."
_BARE_JSON = "Bare values as JSON output. AWS: an object for each record."
_SUITE_AT_FAULT = "The suite fails before it reads a log."
_MALFORMED = (
    "A policy without `Resource`, for an unknown service, or with an action for none of its resources. "
    "AWS: 400 `MalformedPolicy`."
)
_MALFORMED_CHECKSUM = "400 `BadDigest` for a checksum that is not valid base64. Here 400 `InvalidRequest`."
_CEPH_WORDS = "The text of Ceph's error message."
_EMPTY_STUB = "An object on a tier has the size 0 unless it is restored. AWS: it keeps its size."
_PLAINTEXT_ON_TIER = "The remote bucket holds each object under its name, in plaintext. Here it gets only ciphertext."

REMARKS: dict[str, str] = {
    "test_lifecycle_cloud_transition": _PLAINTEXT_ON_TIER,
    "test_lifecycle_cloud_transition_large_obj": _PLAINTEXT_ON_TIER,
    "test_lifecycle_cloud_multiple_transition": "Objects that expire after 9 days still exist after 11.",
    "test_lifecycle_transition_encrypted": "A transition to STANDARD. AWS: rules only lead to colder classes.",
    "test_read_through": _EMPTY_STUB,
    "test_restore_noncur_obj": _EMPTY_STUB,
    "test_restore_object_permanent": "A restore without `Days` is permanent, which only Ceph has.",
    "test_restore_object_temporary": _EMPTY_STUB,
    **dict.fromkeys(
        (
            "test_object_create_bad_authorization_incorrect_aws2",
            "test_object_create_bad_authorization_invalid_aws2",
            "test_object_create_bad_date_none_aws2",
            "test_bucket_create_bad_authorization_invalid_aws2",
            "test_bucket_create_bad_date_none_aws2",
        ),
        _HEADER_COMES_BACK,
    ),
    "test_object_create_bad_contentlength_none": _HEADER_COMES_BACK,
    "test_object_create_bad_authorization_empty": _HEADER_COMES_BACK,
    "test_object_create_bad_authorization_none": _HEADER_COMES_BACK,
    "test_bucket_create_bad_authorization_empty": _HEADER_COMES_BACK,
    "test_bucket_create_bad_authorization_none": _HEADER_COMES_BACK,
    "test_bucket_list_unordered": _CEPH_ONLY,
    "test_bucket_listv2_unordered": _CEPH_ONLY,
    "test_account_usage": _CEPH_ONLY,
    "test_head_bucket_usage": _CEPH_ONLY,
    "test_bucket_head_extended": _CEPH_ONLY,
    "test_list_buckets_anonymous": "An unsigned `GET /` lists buckets. Here it returns the health of the node.",
    "test_object_set_get_unicode_metadata": "Metadata in Latin-1. AWS: in RFC 2047 encoding.",
    "test_object_write_expires": "botocore rejects the type of `Expires` and sends no request.",
    "test_object_read_unreadable": "400 for a key that is valid UTF-8. Here 404.",
    "test_object_raw_put_authenticated_expired": _EXPIRY_OUT_OF_RANGE,
    "test_object_raw_get_x_amz_expires_out_max_range": _EXPIRY_OUT_OF_RANGE,
    "test_object_raw_get_x_amz_expires_out_positive_range": _EXPIRY_OUT_OF_RANGE,
    "test_bucket_recreate_overwrite_acl": _MADE_AGAIN,
    "test_bucket_recreate_new_acl": _MADE_AGAIN,
    "test_multipart_copy_invalid_range": (
        "`InvalidRange` for a copy range beyond the end of the source. AWS: `InvalidArgument`."
    ),
    "test_multipart_get_part": _PART_BEYOND,
    "test_multipart_single_get_part": _PART_BEYOND,
    "test_non_multipart_get_part": _PART_BEYOND,
    "test_multipart_resend_first_finishes_last": (
        "An upload may be completed with a part number twice. AWS: `InvalidPartOrder`."
    ),
    "test_bucket_policy_different_tenant": _TENANT_IN_NAME,
    "test_bucket_policy_tenanted_bucket": _TENANT_IN_NAME,
    "test_bucket_policy_multipart": _MALFORMED,
    "test_bucket_policy_set_condition_operator_end_with_IfExists": (
        "An Allow statement that does not match denies the owner."
    ),
    "test_bucket_policy_deny_self_denied_policy_confirm_header": (
        "A policy can lock out the owner's root user. AWS: root can always replace it."
    ),
    "test_bucket_logging_mtime": _CEPH_ONLY,
    "test_bucket_logging_partitioned_key": "A folder `default` for logs. Here it has the name of the region.",
    "test_bucket_logging_request_id": _SUITE_AT_FAULT,
    "test_bucket_logging_roll_time": (
        "Ceph closes a due log at the next request. Here a timer closes it, so the case passes or fails by chance."
    ),
    "test_put_bucket_logging_errors": "`NoSuchKey` for a missing target of logs. AWS: `InvalidTargetBucketForLogging`.",
    "test_bucket_logging_owner": _MALFORMED,
    "test_put_bucket_logging_permissions": _MALFORMED,
    "test_bucket_logging_permission_change_j": (
        "Writes fail while the target bucket denies their log records. Here they succeed."
    ),
    **dict.fromkeys(
        (
            "test_bucket_logging_conf_updating_pfx_s",
            "test_bucket_logging_conf_updating_pfx_j",
            "test_bucket_logging_conf_concurrent_updating_pfx_s",
            "test_bucket_logging_conf_concurrent_updating_pfx_j",
        ),
        "Logs under a prefix that the target's policy no longer allows. Here they are discarded.",
    ),
    "test_put_bucket_logging_tenant_s": _TENANT_IN_NAME,
    "test_put_bucket_logging_tenant_j": _TENANT_IN_NAME,
    "test_bucket_policy_put_obj_request_obj_tag": (
        "The suite adds the required header to another client than the one it tests."
    ),
    "test_head_object_404_with_policy_prefix": "404 for a missing key without permission to read any. Here 403.",
    "test_allow_tagging_actions_in_user_policy": "200 for PutBucketTagging. AWS: 204.",
    "test_account_managed_group_policy_allow": (
        "The suite finds the user of the previous case, which it could not delete. Passes alone."
    ),
    "test_same_account_role_policy_allow": _BOTH_SIDES,
    "test_cross_account_role_policy_allow": _BOTH_SIDES,
    "test_account_role_policy_allow_create_bucket": _BOTH_SIDES,
    "test_account_role_policy_allow_get_role": _BOTH_SIDES,
    "test_cross_account_bucket_acl_user_policy_grant_user_id": _TO_A_USER,
    "test_cross_account_user_policy_bucket_acl_grant_user_id": _TO_A_USER,
    "test_assume_role_creds_expiry": "It takes 900 seconds, and the limit is 180. Passes with a higher limit.",
    "test_assume_role_deny_head_nonexistent": _PRINCIPAL_OF_A_ROLE,
    "test_assume_role_allow_head_nonexistent": _PRINCIPAL_OF_A_ROLE,
    "test_assume_role_with_web_identity_tag_keys_role_policy": (
        "`aws:TagKeys` has the caller's tags in a request without tags."
    ),
    "test_assume_role_with_web_identity_with_sub": _ANY_APPLICATION,
    "test_assume_role_with_web_identity_with_request_tag": _ANY_APPLICATION,
    "test_assume_role_with_web_identity_with_principal_tag": _ANY_APPLICATION,
    "test_assume_role_with_web_identity_for_all_values": _ANY_APPLICATION,
    "test_assume_role_with_web_identity_for_all_values_deny": _ANY_APPLICATION,
    "test_assume_role_with_web_identity_tag_keys_trust_policy": _ANY_APPLICATION,
    "test_assume_role_with_web_identity_resource_tag": _RESOURCE_TAG,
    "test_assume_role_with_web_identity_resource_tag_deny": _RESOURCE_TAG,
    "test_assume_role_with_web_identity_wrong_resource_tag_deny": _RESOURCE_TAG,
    "test_assume_role_with_web_identity_resource_tag_princ_tag": _RESOURCE_TAG,
    "test_assume_role_with_web_identity_resource_tag_copy_obj": _RESOURCE_TAG,
    "test_assume_role_with_web_identity_role_resource_tag": _RESOURCE_TAG,
    "test_delete_marker_nonversioned": _NO_FALSE_MARKER,
    "test_delete_marker_expiration": _NO_FALSE_MARKER,
    "test_get_multipart_checksum_object_attributes": _PART_COUNT_IN_CHECKSUM,
    "test_multipart_use_cksum_helper_sha1": _PART_COUNT_IN_CHECKSUM,
    "test_multipart_use_cksum_helper_sha256": _PART_COUNT_IN_CHECKSUM,
    "test_object_checksum_sha256": _MALFORMED_CHECKSUM,
    "test_object_checksum_crc64nvme": _MALFORMED_CHECKSUM,
    "test_multipart_checksum_sha256": _MALFORMED_CHECKSUM,
    "test_delete_object_if_match": _IF_MATCH_OF_NOTHING,
    "test_delete_object_current_if_match": _IF_MATCH_OF_NOTHING,
    "test_delete_object_current_if_match_last_modified_time": _MARKER_IS_NOTHING,
    "test_delete_object_current_if_match_size": _MARKER_IS_NOTHING,
    "test_delete_objects_current_if_match": _MARKER_IS_NOTHING,
    "test_delete_objects_current_if_match_last_modified_time": _MARKER_IS_NOTHING,
    "test_delete_objects_current_if_match_size": _MARKER_IS_NOTHING,
    "test_get_bucket_encryption_s3": _SSE_S3_ANYWAY,
    "test_get_bucket_encryption_kms": _SSE_S3_ANYWAY,
    "test_delete_bucket_encryption_s3": _SSE_S3_ANYWAY,
    "test_delete_bucket_encryption_kms": _SSE_S3_ANYWAY,
    "test_sse_s3_default_post_object_authenticated_request": _ABSENT_FIELD,
    "test_sse_kms_default_post_object_authenticated_request": _ABSENT_FIELD,
    "test_encryption_sse_c_other_key": _WRONG_KEY,
    "test_encryption_sse_c_multipart_bad_download": _WRONG_KEY,
    "test_sse_kms_no_key": "SSE-KMS without a key id is refused. AWS: a default key is used.",
    "test_copy_part_enc": "Completing an SSE-C upload always needs its key. AWS: only if the upload has a checksum.",
    "test_multipart_sse_c_get_part": _PART_BEYOND,
    "test_non_multipart_sse_c_get_part": _PART_BEYOND,
    "test_count_json_operation": _BARE_JSON,
    "test_json_column_sum_min_max": _BARE_JSON,
    "test_alias_cyclic_refernce": _CEPH_WORDS,
    "test_schema_definition": _CEPH_WORDS,
    "test_in_expressions": '`"_3"` is a string in SQL. AWS: the third column.',
    "test_like_expressions": "`[y-z]` in LIKE is a character class. AWS: literal text.",
}


def cause_of(area: str, name: str, why: str) -> str:
    """What failed cases share, or "" where one needs a look of its own."""
    if REMARKS.get(name.partition("[")[0]):
        return ""
    if _REFUSED.search(why):
        for cause, pattern in _RULES:
            if pattern.search(why):
                return cause
    if area in _OF_AREA:
        return _OF_AREA[area]
    return next((cause for cause, pattern in _OF_NAME if pattern.search(name)), "")

"""Finds the call to the Iceberg catalog that an `s3tables` action and its resource describe."""

from __future__ import annotations

from typing import NamedTuple

from control.directory.lookups import load_bucket
from control.explanations import AccessQuery
from dataplane.access.table_rights import CREATE, LIST_NAMESPACES, NAMESPACE_RIGHTS, TABLE_RIGHTS, TableRight
from dataplane.contracts.buckets import BucketRecord
from dataplane.errors import InvalidArgument, NoSuchBucket
from dataplane.metadata.models import IcebergTableRow
from dataplane.tables.names import DEFAULT_PREFIX, TableName


class TableCall(NamedTuple):
    right: TableRight
    bucket: BucketRecord
    subject: TableName | str
    key: str
    """The table's metadata file, the default folder if there is no such table yet, or "" for a namespace."""


def table_call(query: AccessQuery, region: str) -> TableCall:
    right = _right(query.action)
    subject = _subject(query, right)
    if (bucket := load_bucket(query.bucket)) is None:
        raise NoSuchBucket(query.bucket)
    if bucket.region != region:
        raise InvalidArgument("resource", query.resource[:200], f"ask a node of the bucket's region, {bucket.region}.")
    if not isinstance(subject, TableName):
        return TableCall(right, bucket, subject, "")
    table = IcebergTableRow.objects.filter(bucket_id=bucket.id, namespace=subject.namespace, name=subject.name).first()
    return TableCall(right, bucket, subject, DEFAULT_PREFIX if table is None or right == CREATE else table.metadata_key)


def _right(action: str) -> TableRight:
    for right in (*NAMESPACE_RIGHTS, *TABLE_RIGHTS):
        if action.lower() in map(str.lower, right.policy_actions):
            return right
    raise InvalidArgument(
        "action", action[:100], "the catalog does not use it. Name one such as s3tables:GetTableData."
    )


def _subject(query: AccessQuery, right: TableRight) -> TableName | str:
    match query.catalog_path.split("/")[1:]:
        case ["table", namespace, name] if right in TABLE_RIGHTS:
            return TableName(namespace, name)
        case ["namespace", namespace] if right in NAMESPACE_RIGHTS:
            return namespace
        case [] if right == LIST_NAMESPACES:
            return ""
    form = "table/NAMESPACE/TABLE" if right in TABLE_RIGHTS else "namespace/NAMESPACE"
    raise InvalidArgument("resource", query.resource[:200], f"write BUCKET/{form}, or the ARN that ends with it.")

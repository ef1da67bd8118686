"""Looks up the bucket that a request names, in this region or another."""

from __future__ import annotations

from dataplane.contracts.buckets import BucketRecord
from dataplane.ports import Directory
from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request
from s3gateway.settings import GatewaySettings

EXPECTED_OWNER = b"x-amz-expected-bucket-owner"
EXPECTED_SOURCE_OWNER = b"x-amz-source-expected-bucket-owner"


class RemoteRegionError(Exception):
    """Another region must handle the request.

    `redirect` is the error that sends the client there. `document` is the request body, if it has already been read.
    `bucket` is the request's bucket, if it exists.
    """

    def __init__(
        self, region: str, redirect: S3Error, document: bytes | None = None, *, bucket: BucketRecord | None = None
    ) -> None:
        super().__init__(region)
        self.region = region
        self.redirect = redirect
        self.document = document
        self.bucket = bucket


async def look_up_bucket(directory: Directory, name: str) -> BucketRecord:
    """Return the named bucket from any region. Raises NoSuchBucket."""
    bucket = directory.cached_bucket(name)
    if bucket is None:
        bucket = await directory.bucket(name)
        if bucket is None:
            raise S3Error("NoSuchBucket", fields={"BucketName": name})
    return bucket


async def find_bucket(directory: Directory, settings: GatewaySettings, name: str) -> BucketRecord:
    """Return the named bucket if it is in this region. Raises NoSuchBucket or PermanentRedirect."""
    bucket = await look_up_bucket(directory, name)
    if bucket.region != settings.region:
        raise redirect(bucket, settings)
    return bucket


def redirect(bucket: BucketRecord, settings: GatewaySettings) -> S3Error:
    """Build a 301 redirect that names the bucket's region in a header for SDKs and in the body for people."""
    fields = {"Bucket": bucket.name, "Region": bucket.region}
    if endpoints := settings.region_endpoints.get(bucket.region, ()):
        fields["Endpoint"] = endpoints[0].partition("://")[2]
    return S3Error("PermanentRedirect", fields=fields, headers=((b"x-amz-bucket-region", bucket.region.encode()),))


def region_disputed(name: str) -> S3Error:
    """Return the error for a forwarded request whose bucket is not here. Forwarding it again could form a loop."""
    return S3Error("ServiceUnavailable", f"The regions do not agree yet on where {name!r} is. Please try again.")


def check_expected_owner(request: S3Request, bucket: BucketRecord, header: bytes = EXPECTED_OWNER) -> None:
    """Raise AccessDenied if the request names an expected bucket owner other than the bucket's tenant."""
    expected = request.header(header)
    if expected is not None and expected != bucket.tenant_name:
        raise S3Error("AccessDenied")

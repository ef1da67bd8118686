"""The methods of `anvil.v1` that the client calls, with the types of their messages."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from google.protobuf.message import Message

from anvil.client import protocol as pb
from anvil.client.connection.download_chunks import decode_chunk


@dataclass(frozen=True, slots=True)
class Method[Q: Message, R]:
    """A gRPC method: its HTTP/2 path, request type and response decoder."""

    path: str
    request: type[Q]
    decode: Callable[[bytes], R]


def _method[Q: Message, M: Message](service: str, name: str, request: type[Q], response: type[M]) -> Method[Q, M]:
    return Method(f"/anvil.v1.{service}/{name}", request, response.FromString)


GET_ACCESS_TOKEN: Final = _method("AuthService", "GetAccessToken", pb.GetAccessTokenRequest, pb.GetAccessTokenResponse)

CREATE_BUCKET: Final = _method("BucketService", "CreateBucket", pb.CreateBucketRequest, pb.Bucket)
GET_BUCKET: Final = _method("BucketService", "GetBucket", pb.GetBucketRequest, pb.Bucket)
LIST_BUCKETS: Final = _method("BucketService", "ListBuckets", pb.ListBucketsRequest, pb.ListBucketsResponse)
DELETE_BUCKET: Final = _method("BucketService", "DeleteBucket", pb.DeleteBucketRequest, pb.DeleteBucketResponse)

PUT_OBJECT: Final = _method("ObjectService", "PutObject", pb.PutObjectRequest, pb.PutObjectResponse)
GET_OBJECT: Final = Method("/anvil.v1.ObjectService/GetObject", pb.GetObjectRequest, decode_chunk)
HEAD_OBJECT: Final = _method("ObjectService", "HeadObject", pb.HeadObjectRequest, pb.Object)
LIST_OBJECTS: Final = _method("ObjectService", "ListObjects", pb.ListObjectsRequest, pb.ListObjectsResponse)
DELETE_OBJECT: Final = _method("ObjectService", "DeleteObject", pb.DeleteObjectRequest, pb.DeleteObjectResponse)
COPY_OBJECT: Final = _method("ObjectService", "CopyObject", pb.CopyObjectRequest, pb.PutObjectResponse)
GET_OBJECTS: Final = _method("ObjectService", "GetObjects", pb.GetObjectsRequest, pb.GetObjectsResponse)
DELETE_OBJECTS: Final = _method("ObjectService", "DeleteObjects", pb.DeleteObjectsRequest, pb.DeleteObjectsResponse)

ACQUIRE_LEASE: Final = _method("LeaseService", "AcquireLease", pb.AcquireLeaseRequest, pb.Lease)
RENEW_LEASE: Final = _method("LeaseService", "RenewLease", pb.RenewLeaseRequest, pb.Lease)
RELEASE_LEASE: Final = _method("LeaseService", "ReleaseLease", pb.ReleaseLeaseRequest, pb.ReleaseLeaseResponse)
LIST_LEASES: Final = _method("LeaseService", "ListLeases", pb.ListLeasesRequest, pb.ListLeasesResponse)

CREATE_LINK: Final = _method("LinkService", "CreateLink", pb.CreateLinkRequest, pb.CreateLinkResponse)

SEARCH: Final = _method("SearchService", "Search", pb.SearchRequest, pb.SearchResponse)
CREATE_INDEX: Final = _method("SearchService", "CreateIndex", pb.CreateIndexRequest, pb.Index)
GET_INDEX: Final = _method("SearchService", "GetIndex", pb.GetIndexRequest, pb.Index)
LIST_INDEXES: Final = _method("SearchService", "ListIndexes", pb.ListIndexesRequest, pb.ListIndexesResponse)
DELETE_INDEX: Final = _method("SearchService", "DeleteIndex", pb.DeleteIndexRequest, pb.DeleteIndexResponse)

APPEND_RECORD: Final = _method("StreamService", "AppendRecord", pb.AppendRecordRequest, pb.AppendRecordResponse)
READ_RECORDS: Final = _method("StreamService", "ReadRecords", pb.ReadRecordsRequest, pb.Record)
SEAL_STREAM: Final = _method("StreamService", "SealStream", pb.SealStreamRequest, pb.SealStreamResponse)

CREATE_UPLOAD: Final = _method("UploadService", "CreateUpload", pb.CreateUploadRequest, pb.CreateUploadResponse)
UPLOAD_PART: Final = _method("UploadService", "UploadPart", pb.UploadPartRequest, pb.UploadPartResponse)
COMPLETE_UPLOAD: Final = _method("UploadService", "CompleteUpload", pb.CompleteUploadRequest, pb.PutObjectResponse)
ABORT_UPLOAD: Final = _method("UploadService", "AbortUpload", pb.AbortUploadRequest, pb.AbortUploadResponse)

WATCH: Final = _method("WatchService", "Watch", pb.WatchRequest, pb.WatchResponse)

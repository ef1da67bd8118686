"""Every parameter, header and XML element of botocore's model is served, refused, or documented as ignored.

Each member gets a value that makes no sense, in an otherwise valid request. A member is understood if that changes the
status, or if the value comes back. When a new botocore makes this fail, serve or refuse the member that it has added.
"""

from __future__ import annotations

import base64
import hashlib
import uuid
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Any
from xml.etree import ElementTree

import botocore.session
import pytest

from docs.generator.s3_compatibility import IGNORED
from s3gateway.routing.spec import SupportLevel
from s3gateway.routing.table import OPERATIONS
from tests.support.s3_node import App, Reply, S3Node

pytestmark = pytest.mark.slow

MODEL = botocore.session.get_session().get_service_model("s3")
SERVED = {
    row.name: row
    for row in OPERATIONS
    if row.name in MODEL.operation_names and row.support is not SupportLevel.REFUSED and not row.superseded_by
}
PROBE = "Pr0be!"
LENIENT = {
    *(
        f"{source}if-{condition}"
        for source in ("", "x-amz-copy-source-", "x-amz-rename-source-")
        for condition in ("modified-since", "unmodified-since", "none-match")
    ),
    *("range", "fetch-owner", "bucket-region", "upload-id-marker", "Enabled", "SimplePrefix", "x-amz-client-token"),
    *("x-amz-checksum-mode", "x-amz-optional-object-attributes", "x-amz-bypass-governance-retention"),
    *("x-amz-skip-destination-validation", "x-amz-server-side-encryption-bucket-key-enabled"),
}
"""Served members for which every value is valid, or an invalid one counts as absent. Other tests cover them."""
_TAG = "<Tag><Key>a</Key><Value>b</Value></Tag>"
_KEY_FILTER = "<Filter><S3Key><FilterRule><Name>prefix</Name><Value>a</Value></FilterRule></S3Key></Filter>"
_ACL = (
    "<Owner><ID>default</ID></Owner><AccessControlList><Grant><Grantee><ID>default</ID></Grantee>"
    "<Permission>FULL_CONTROL</Permission></Grant></AccessControlList>"
)
DOCUMENTS = {
    "CompleteMultipartUpload": f"<Part><PartNumber>1</PartNumber><ETag>{hashlib.md5(b'a,b').hexdigest()}</ETag></Part>",
    "CreateBucket": f"<Tags>{_TAG}</Tags>",
    "DeleteObjects": "<Object><Key>key</Key></Object>",
    "PutBucketAccelerateConfiguration": "<Status>Enabled</Status>",
    "PutBucketAcl": _ACL,
    "PutBucketAnalyticsConfiguration": "<Id>1</Id><StorageClassAnalysis/>",
    "PutBucketCors": "<CORSRule><AllowedMethod>GET</AllowedMethod><AllowedOrigin>*</AllowedOrigin></CORSRule>",
    "PutBucketEncryption": "<Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm>"
    "</ApplyServerSideEncryptionByDefault></Rule>",
    "PutBucketIntelligentTieringConfiguration": "<Id>1</Id><Status>Enabled</Status><Tiering/>",
    "PutBucketInventoryConfiguration": "<Id>1</Id><IsEnabled>true</IsEnabled><Schedule/><Destination/>"
    "<IncludedObjectVersions>All</IncludedObjectVersions>",
    "PutBucketLifecycleConfiguration": "<Rule><Status>Enabled</Status><Filter/>"
    "<Expiration><Days>900</Days></Expiration></Rule>",
    "PutBucketLogging": "<LoggingEnabled><TargetBucket>{target}</TargetBucket><TargetPrefix/></LoggingEnabled>",
    "PutBucketMetricsConfiguration": "<Id>1</Id>",
    "PutBucketNotificationConfiguration": "<TopicConfiguration><Topic>arn:aws:sns:us-east-1:default:none</Topic>"
    f"<Event>s3:ObjectAcl:Put</Event>{_KEY_FILTER}</TopicConfiguration>",
    "PutBucketOwnershipControls": "<Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule>",
    "PutBucketReplication": "<Role/><Rule><Status>Enabled</Status><Filter/><Destination>"
    "<Bucket>arn:aws:s3:::{target}</Bucket></Destination></Rule>",
    "PutBucketRequestPayment": "<Payer>BucketOwner</Payer>",
    "PutBucketTagging": f"<TagSet>{_TAG}</TagSet>",
    "PutBucketVersioning": "<Status>Enabled</Status>",
    "PutBucketWebsite": "<IndexDocument><Suffix>index.html</Suffix></IndexDocument><RoutingRules><RoutingRule>"
    "<Redirect><HostName>example.com</HostName></Redirect></RoutingRule></RoutingRules>",
    "PutObjectAcl": _ACL,
    "PutObjectLegalHold": "<Status>OFF</Status>",
    "PutObjectLockConfiguration": "<ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
    "<Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule>",
    "PutObjectRetention": "<Mode>GOVERNANCE</Mode><RetainUntilDate>2100-01-01T00:00:00Z</RetainUntilDate>",
    "PutObjectTagging": f"<TagSet>{_TAG}</TagSet>",
    "PutPublicAccessBlock": "<BlockPublicAcls>true</BlockPublicAcls>",
    "RestoreObject": "<Days>1</Days><GlacierJobParameters><Tier>Bulk</Tier></GlacierJobParameters>",
    "SelectObjectContent": "<Expression>SELECT * FROM s3object</Expression><ExpressionType>SQL</ExpressionType>"
    "<InputSerialization><CSV/></InputSerialization><OutputSerialization><CSV/></OutputSerialization>",
}
"""The content of a valid document for each operation that takes one."""
HEADERS = {
    "CopyObject": {"x-amz-metadata-directive": "REPLACE", "x-amz-tagging-directive": "REPLACE"},
    "GetObjectAttributes": {"x-amz-object-attributes": "ObjectParts"},
    "PutBucketNotificationConfiguration": {"x-amz-skip-destination-validation": "true"},
}
Path = tuple[str, ...]


@dataclass(frozen=True)
class Probe:
    """What is added to the valid request."""

    headers: dict[str, str] = field(default_factory=dict)
    query: str = ""
    element: Path = ()
    name: str = ""


def xml_paths(shape: Any, path: Path) -> Iterator[Path]:
    """Yield the path of each element below a shape that has no children."""
    if shape.type_name == "list":
        name = shape.member.serialization.get("name")
        is_flat = shape.serialization.get("flattened")
        yield from xml_paths(shape.member, (*path[:-1], name or path[-1]) if is_flat else (*path, name or "member"))
    elif shape.type_name == "structure" and shape.members:
        for name, member in shape.members.items():
            if not member.serialization.keys() & {"location", "xmlAttribute"}:
                yield from xml_paths(member, (*path, member.serialization.get("name", name)))
    else:
        yield path


def payload_of(name: str) -> tuple[str, Any]:
    """Return the name and shape of the root element of an operation's document."""
    shape: Any = MODEL.operation_model(name).input_shape
    if (member := shape.serialization.get("payload")) is None:
        return f"{name}Request", shape
    return shape.members[member].serialization.get("name", member), shape.members[member]


def probes_of(name: str) -> Iterator[Probe]:
    shape: Any = MODEL.operation_model(name).input_shape
    for member in shape.members.values():
        location, wire = member.serialization.get("location"), member.serialization.get("name", "")
        if location == "querystring" and wire not in SERVED[name].required:
            yield Probe(query=f"{wire}={PROBE}", name=wire)
        elif location in ("header", "headers") and wire != "Content-Length":
            headers = {wire.lower() + "a" * (location == "headers"): PROBE}
            if "-customer-key" in wire:  # A key counts only with its algorithm.
                headers[f"{wire.partition('-key')[0]}-algorithm"] = "AES256"
            yield Probe(headers, name=wire.lower())
    if name in DOCUMENTS:
        paths = list(xml_paths(payload_of(name)[1], ()))
        unknown = {(*path[:depth], "AddedNextYear") for path in paths for depth in range(len(path))}
        yield from (Probe(element=path, name=path[-1]) for path in (*paths, *sorted(unknown)))


@dataclass(frozen=True)
class Subject:
    """Sends one operation's requests, each to a new object, upload or bucket."""

    app: App
    name: str
    bucket: str
    target: str

    def outcome(self, probe: Probe) -> tuple[tuple[int, str], bool]:
        """Return the status and code, and whether the probe's value is in the response or can be read afterwards."""
        http = MODEL.operation_model(self.name).http
        path, query = self._prepare(*http["requestUri"].partition("?")[::2])
        body = self._body(probe)
        headers = self._headers(body) | probe.headers
        reply = self.app.raw(http["method"], path, f"{query}&{probe.query}", headers=headers, body=body)
        replies = [reply, self._read_back(path, query, reply)] if reply.status < 300 else []
        is_seen = any(PROBE in f"{each.headers}{each.body!r}".replace("%21", "!") for each in replies)
        return (reply.status, reply.code), is_seen

    def _prepare(self, template: str, query: str) -> tuple[str, str]:
        bucket, key = self.bucket, uuid.uuid4().hex
        if self.name in ("CreateBucket", "DeleteBucket"):
            bucket = f"test-{key}"
        if self.name == "DeleteBucket":
            self.app.raw("PUT", f"/{bucket}")
        path = template.replace("{Bucket}", bucket).replace("{Key+}", key)
        if "{Key+}" in template:
            headers = {"x-amz-storage-class": "GLACIER"} if self.name == "RestoreObject" else {}
            self.app.raw(
                "PUT", f"/{bucket}/source" if self.name == "RenameObject" else path, headers=headers, body=b"a,b"
            )
        if "uploadId" in (required := SERVED[self.name].required):
            upload = f"uploadId={self.app.raw('POST', path, 'uploads').xml.findtext('UploadId')}"
            self.app.raw("PUT", path, f"{upload}&partNumber=1", body=b"a,b")
            query = upload + "&partNumber=2" * ("partNumber" in required)
        return path, query + "&id=1" * ("id" in required)

    def _headers(self, body: bytes) -> dict[str, str]:
        headers = dict(HEADERS.get(self.name, {}))
        if SERVED[self.name].copy_source:
            headers["x-amz-copy-source"] = f"{self.bucket}/source"
        if self.name == "RenameObject":
            headers["x-amz-rename-source"] = "source"
        if body:
            headers["content-md5"] = base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
        return headers

    def _body(self, probe: Probe) -> bytes:
        if self.name == "PutBucketPolicy":
            statement = (
                f'"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::{self.bucket}/x"'
            )
            return f'{{"Statement":{{{statement}}}}}'.encode()
        if self.name not in DOCUMENTS:
            return b""
        tag = payload_of(self.name)[0]
        element = root = ElementTree.fromstring(f"<{tag}>{DOCUMENTS[self.name].format(target=self.target)}</{tag}>")
        for name in probe.element:
            found = element.find(name)
            element = ElementTree.SubElement(element, name) if found is None else found
        if probe.element:
            element.text = PROBE
        return ElementTree.tostring(root)

    def _read_back(self, path: str, query: str, reply: Reply) -> Reply:
        if self.name == "CreateMultipartUpload":
            upload = f"uploadId={reply.xml.findtext('UploadId')}"
            self.app.raw("PUT", path, f"{upload}&partNumber=1", body=b"a,b")
            document = replace(self, name="CompleteMultipartUpload")._body(Probe())
            self.app.raw("POST", path, upload, body=document)
            query = ""
        return self.app.raw("GET", path, "tagging" if self.name == "CreateBucket" else query)


@pytest.mark.parametrize("name", sorted(SERVED))
def test_no_member_is_dropped(s3_node: S3Node, s3: Any, new_bucket: Any, target: str, name: str) -> None:
    bucket = new_bucket(ObjectLockEnabledForBucket=name != "RenameObject")
    s3.put_object(Bucket=bucket, Key="source", Body=b"a,b")
    subject = Subject(s3_node.main, name, bucket, target)
    usual, _ = subject.outcome(Probe())
    assert usual[0] < 300 or (usual[0] == 404 and name.startswith(("Get", "Delete"))), "the request is not valid"
    excused = LENIENT | {member for member, _ in IGNORED}
    dropped = [
        "/".join(probe.element) or probe.name
        for probe in probes_of(name)
        if probe.name not in excused and subject.outcome(probe) == (usual, False)
    ]
    assert dropped == []


def test_every_excused_member_exists() -> None:
    members = {probe.name for name in SERVED for probe in probes_of(name)}
    assert (LENIENT | {member for member, _ in IGNORED}) - members == set()

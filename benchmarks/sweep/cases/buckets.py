"""The cases for buckets and their settings."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from itertools import count, cycle, repeat
from typing import Any, Final

from benchmarks.sweep.scene import BATCH, Case, Requests, Scene
from tests.support.requests.kept_documents import BY_ID

_VERSIONED: Final = {"ObjectLockEnabledForBucket": True}


@dataclass(frozen=True, slots=True)
class Setting:
    """A bucket's setting, with the operations `Put` and `Get` before its name."""

    name: str
    value: Callable[[Scene, str, int], dict[str, Any]]
    """Returns the parameters for a bucket. They depend on the number if they can, so that each write is a change."""
    shows: str
    """A text in the stored setting."""
    delete: str = ""
    """The operation that deletes it."""
    variant: str = ""
    bucket: dict[str, Any] = field(default_factory=dict)
    """The parameters with which its buckets are created."""
    key: dict[str, str] = field(default_factory=dict)
    """The parameters that select one of several such settings."""

    def parameters(self, scene: Scene, bucket: str, number: int = 0) -> dict[str, Any]:
        return {"Bucket": bucket, **self.key, **self.value(scene, bucket, number)}


def _fixed(**parameters: Any) -> Callable[[Scene, str, int], dict[str, Any]]:
    return lambda _scene, _bucket, _number: parameters


def _numbered(make: Callable[[int], dict[str, Any]]) -> Callable[[Scene, str, int], dict[str, Any]]:
    return lambda _scene, _bucket, number: make(number)


def _policy(statements: int, _scene: Scene, bucket: str, number: int) -> dict[str, Any]:
    allow = {"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": ["s3:GetObject"]}
    listed = [allow | {"Resource": [f"arn:aws:s3:::{bucket}/public/{number}/{each}/*"]} for each in range(statements)]
    return {"Policy": json.dumps({"Version": "2012-10-17", "Statement": listed})}


def _lifecycle(rules: int, number: int) -> dict[str, Any]:
    rule = {"Status": "Enabled", "Expiration": {"Days": 30 + number}}
    listed = [rule | {"ID": f"rule-{each}", "Filter": {"Prefix": f"logs/{each}/"}} for each in range(rules)]
    return {"LifecycleConfiguration": {"Rules": listed}}


def _log_target(scene: Scene) -> str:
    name = scene.new_bucket()
    allow = {"Effect": "Allow", "Principal": {"Service": "logging.s3.amazonaws.com"}, "Action": "s3:PutObject"}
    policy = {"Version": "2012-10-17", "Statement": [allow | {"Resource": f"arn:aws:s3:::{name}/*"}]}
    scene.call("s3:PutBucketPolicy", Bucket=name, Policy=json.dumps(policy))
    return name


def _logging(scene: Scene, _bucket: str, number: int) -> dict[str, Any]:
    target = {"TargetBucket": scene.shared(_log_target), "TargetPrefix": f"logs/{number}/"}
    return {"BucketLoggingStatus": {"LoggingEnabled": target}}


def _replica_bucket(scene: Scene) -> str:
    return scene.new_bucket(**_VERSIONED)


def _replication(scene: Scene, _bucket: str, number: int) -> dict[str, Any]:
    destination = {"Bucket": f"arn:aws:s3:::{scene.shared(_replica_bucket)}"}
    rule = {"Status": "Enabled", "Prefix": f"copied/{number}/", "Destination": destination}
    return {"ReplicationConfiguration": {"Role": "", "Rules": [rule]}}


def _object_lock(number: int) -> dict[str, Any]:
    rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1 + number % 1000}}
    return {"ObjectLockConfiguration": {"ObjectLockEnabled": "Enabled", "Rule": rule}}


def _cors(number: int) -> dict[str, Any]:
    rule = {"AllowedMethods": ["GET"], "AllowedOrigins": ["https://example.com"], "MaxAgeSeconds": number}
    return {"CORSConfiguration": {"CORSRules": [rule]}}


def _settings() -> Iterator[Setting]:
    for size in (1, 50):
        variant = f" {size} statement{'s' * (size > 1)}"
        yield Setting("BucketPolicy", partial(_policy, size), "/public/", "DeleteBucketPolicy", variant)
    for size in (1, 100):
        value, variant = _numbered(partial(_lifecycle, size)), f" {size} rule{'s' * (size > 1)}"
        yield Setting("BucketLifecycleConfiguration", value, f"rule-{size - 1}", "DeleteBucketLifecycle", variant)
    tags = _numbered(lambda number: {"Tagging": {"TagSet": [{"Key": "team", "Value": str(number)}]}})
    yield Setting("BucketTagging", tags, "team", "DeleteBucketTagging")
    states = ("Enabled", "Suspended")
    versioning = _numbered(lambda number: {"VersioningConfiguration": {"Status": states[number % 2]}})
    yield Setting("BucketVersioning", versioning, "Enabled")
    yield Setting("BucketAcl", _fixed(ACL="private"), "FULL_CONTROL")
    yield Setting("BucketCors", _numbered(_cors), "example.com", "DeleteBucketCors")
    encryption = {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]}
    yield Setting(
        "BucketEncryption", _fixed(ServerSideEncryptionConfiguration=encryption), "AES256", "DeleteBucketEncryption"
    )
    yield Setting("BucketLogging", _logging, "logs/0/")
    yield Setting("BucketNotificationConfiguration", _fixed(NotificationConfiguration={}), "NotificationConfiguration")
    yield Setting("ObjectLockConfiguration", _numbered(_object_lock), "GOVERNANCE", bucket=_VERSIONED)
    owner = _fixed(OwnershipControls={"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]})
    yield Setting("BucketOwnershipControls", owner, "BucketOwnerEnforced", "DeleteBucketOwnershipControls")
    block = _numbered(lambda number: {"PublicAccessBlockConfiguration": {"BlockPublicAcls": number % 2 == 0}})
    yield Setting("PublicAccessBlock", block, "<BlockPublicAcls>true", "DeletePublicAccessBlock")
    yield Setting("BucketReplication", _replication, "copied/0/", "DeleteBucketReplication", bucket=_VERSIONED)
    website = _numbered(lambda number: {"WebsiteConfiguration": {"IndexDocument": {"Suffix": f"{number}.html"}}})
    yield Setting("BucketWebsite", website, "0.html", "DeleteBucketWebsite")
    yield Setting("BucketAccelerateConfiguration", _fixed(AccelerateConfiguration={"Status": "Suspended"}), "Suspended")
    yield Setting("BucketRequestPayment", _fixed(RequestPaymentConfiguration={"Payer": "BucketOwner"}), "BucketOwner")


def _report_settings() -> Iterator[Setting]:
    for word, document in BY_ID.items():
        name, value = f"Bucket{word}Configuration", _fixed(**{f"{word}Configuration": {"Id": "daily", **document}})
        yield Setting(name, value, "daily", f"Delete{name}", key={"Id": "daily"})


def _bucket_with(setting: Setting, scene: Scene) -> str:
    (bucket,) = scene.empty_buckets(1, **setting.bucket)
    scene.call(f"s3:Put{setting.name}", **setting.parameters(scene, bucket))
    return bucket


def _get(setting: Setting, scene: Scene) -> Requests:
    bucket = _bucket_with(setting, scene)
    return repeat(scene.request(f"s3:Get{setting.name}", Bucket=bucket, **setting.key).expect(setting.shows))


def _list(setting: Setting, scene: Scene) -> Requests:
    return repeat(scene.request(f"s3:List{setting.name}s", Bucket=_bucket_with(setting, scene)).expect(setting.shows))


def _put(setting: Setting, scene: Scene) -> Requests:
    operation = f"s3:Put{setting.name}"
    (first,) = scene.empty_buckets(1, **setting.bucket)
    # The servers differ in whether they answer 200 or 204.
    status = scene.call(operation, **setting.parameters(scene, first))["ResponseMetadata"]["HTTPStatusCode"]
    buckets = [first, *scene.empty_buckets(BATCH // 2 - 1, **setting.bucket)]
    for number in count(1):
        for bucket in buckets:
            yield scene.request(operation, **setting.parameters(scene, bucket, number)).expect(status=status)


def _delete(setting: Setting, scene: Scene) -> Requests:
    first = _bucket_with(setting, scene)
    for bucket in cycle([first, *scene.empty_buckets(BATCH - 1, **setting.bucket)]):
        scene.call(f"s3:Put{setting.name}", **setting.parameters(scene, bucket))
        yield scene.request(f"s3:{setting.delete}", Bucket=bucket, **setting.key).expect(status=204)


def _create_bucket(scene: Scene) -> Requests:
    for name in scene.names():
        scene.cleanup.callback(scene.call, "s3:DeleteBucket", Bucket=name)
        yield scene.request("s3:CreateBucket", Bucket=name).expect(name)


def _delete_bucket(scene: Scene) -> Requests:
    while True:
        yield scene.request("s3:DeleteBucket", Bucket=scene.new_bucket()).expect(status=204)


def _list_buckets(buckets: int, scene: Scene) -> Requests:
    return repeat(scene.request("s3:ListBuckets").expect(scene.empty_buckets(buckets)[-1]))


def _of_any_bucket(operation: str, shows: str, scene: Scene) -> Requests:
    return repeat(scene.request(operation, Bucket=scene.bucket).expect(shows))


def _subresource(name: str, shows: str, scene: Scene) -> Requests:
    return repeat(scene.raw_request("GET", scene.bucket, {name: ""}).expect(shows))


def _policy_status(scene: Scene) -> Requests:
    bucket = _bucket_with(Setting("BucketPolicy", partial(_policy, 1), ""), scene)
    return repeat(scene.request("s3:GetBucketPolicyStatus", Bucket=bucket).expect("<IsPublic>"))


def _flush_logs(scene: Scene) -> Requests:
    bucket = _bucket_with(Setting("BucketLogging", _logging, ""), scene)
    return repeat(scene.raw_request("POST", bucket, {"logging": ""}).expect("PostBucketLoggingOutput"))


def _resource_tags(method: str, scene: Scene) -> Requests:
    """Yield requests of S3 Control, whose endpoint boto3 derives from the account."""
    tags = '<TagResourceRequest xmlns="http://awss3control.amazonaws.com/doc/2018-08-20/"><Tags><Tag><Key>team</Key>'
    account = {"x-amz-account-id": "000000000000"}
    for number, bucket in enumerate(cycle(scene.empty_buckets(BATCH))):
        path = f"v20180820/tags/arn:aws:s3:::{bucket}"
        if method == "POST":
            body = f"{tags}<Value>{number}</Value></Tag></Tags></TagResourceRequest>".encode()
            yield scene.raw_request(method, path, {}, body, account).expect(status=204)
            continue
        scene.call("s3:PutBucketTagging", Bucket=bucket, Tagging={"TagSet": [{"Key": "team", "Value": "a"}]})
        if method == "GET":
            yield from repeat(scene.raw_request(method, path, {}, headers=account).expect("team"))
        yield scene.raw_request(method, path, {"tagKeys": "team"}, headers=account).expect(status=204)


def cases() -> Iterator[Case]:
    yield Case("s3:ListBuckets few", partial(_list_buckets, 3))
    yield Case("s3:ListBuckets 100", partial(_list_buckets, 100))
    yield Case("s3:CreateBucket", _create_bucket)
    yield Case("s3:DeleteBucket", _delete_bucket)
    yield Case("s3:HeadBucket", partial(_of_any_bucket, "s3:HeadBucket", ""))
    yield Case("s3:GetBucketLocation", partial(_of_any_bucket, "s3:GetBucketLocation", "LocationConstraint"))
    yield Case("s3:GetBucketPolicyStatus", _policy_status)
    for setting in (*_settings(), *_report_settings()):
        yield Case(f"s3:Get{setting.name}{setting.variant}", partial(_get, setting))
        yield Case(f"s3:Put{setting.name}{setting.variant}", partial(_put, setting))
        if setting.delete and not setting.variant.endswith("s"):
            yield Case(f"s3:{setting.delete}", partial(_delete, setting))
        if setting.key:
            yield Case(f"s3:List{setting.name}s", partial(_list, setting))
    yield Case("s3:GetBucketAbac", partial(_subresource, "abac", "Abac"), compared=False)
    default_class = partial(_subresource, "default-storage-class", "STANDARD")
    yield Case("s3:GetBucketDefaultStorageClass", default_class, compared=False)
    yield Case("s3:PostBucketLogging", _flush_logs, compared=False)
    for name, method in (("ListTagsForResource", "GET"), ("TagResource", "POST"), ("UntagResource", "DELETE")):
        yield Case(f"s3:{name}", partial(_resource_tags, method), compared=False)

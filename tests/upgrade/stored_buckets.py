"""Buckets with a document of every kind, made with the released version."""

from __future__ import annotations

import json
from typing import Any

from botocore.exceptions import ClientError

from tests.support.bucket_logs import let_logs_in
from tests.support.bucket_policies import statement
from tests.support.requests import kept_documents
from tests.upgrade.world import World

BUCKET = "documents"
SITE = "site"
LOGS = "logs"
OTHER_TENANTS_LOGS = "their-logs"


def fill(world: World) -> None:
    s3 = world.s3
    s3.create_bucket(Bucket=BUCKET)
    _acted_upon(s3)
    _kept(s3)
    _notifying(world, s3)
    _website(s3)


def _acted_upon(s3: Any) -> None:
    named = {"Bucket": BUCKET}
    cors = {"AllowedMethods": ["GET", "PUT"], "AllowedOrigins": ["https://*.example.com"], "AllowedHeaders": ["*"]}
    s3.put_bucket_cors(
        **named, CORSConfiguration={"CORSRules": [{**cors, "ExposeHeaders": ["ETag"], "MaxAgeSeconds": 7}]}
    )
    s3.put_bucket_tagging(**named, Tagging={"TagSet": [{"Key": "team", "Value": "ä b"}, {"Key": "empty", "Value": ""}]})
    rules = [
        {"ID": "old logs", "Status": "Enabled", "Filter": {"Prefix": "logs/"}, "Expiration": {"Days": 300}},
        {
            "ID": "small",
            "Status": "Enabled",
            "Filter": {"And": {"Prefix": "a", "Tags": [{"Key": "k", "Value": "v"}], "ObjectSizeLessThan": 100}},
            "NoncurrentVersionExpiration": {"NoncurrentDays": 30, "NewerNoncurrentVersions": 2},
        },
        {"ID": "off", "Status": "Disabled", "Filter": {}, "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 3}},
    ]
    s3.put_bucket_lifecycle_configuration(**named, LifecycleConfiguration={"Rules": rules})
    s3.put_object(**named, Key="logs/1", Body=b"to expire")
    s3.create_bucket(Bucket=LOGS)
    let_logs_in(s3, LOGS)
    on = {"LoggingEnabled": {"TargetBucket": LOGS, "TargetPrefix": "log/"}}
    s3.put_bucket_logging(**named, BucketLoggingStatus=on)
    s3.create_bucket(Bucket="private", ObjectOwnership="BucketOwnerEnforced")
    closed = dict.fromkeys(("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"), True)
    s3.put_public_access_block(Bucket="private", PublicAccessBlockConfiguration=closed)
    s3.create_bucket(Bucket="shared", ACL="public-read", ObjectOwnership="ObjectWriter")
    open_to_all = [statement("shared", "s3:GetObject", "/open/*", Sid="open")]
    s3.put_bucket_policy(Bucket="shared", Policy=json.dumps({"Version": "2012-10-17", "Statement": open_to_all}))
    s3.put_object(Bucket="shared", Key="open/a", Body=b"for all")
    s3.put_object(Bucket="shared", Key="closed/a", Body=b"for some")


def _kept(s3: Any) -> None:
    for word in kept_documents.BY_ID:
        for name in ("first", "second"):
            kept_documents.put(s3, word, BUCKET, name)
    s3.create_bucket(Bucket="replicated")
    s3.put_bucket_versioning(Bucket="replicated", VersioningConfiguration={"Status": "Enabled"})
    rule = {"Bucket": "replicated", "ReplicationConfiguration": kept_documents.REPLICATION}
    try:
        s3.put_bucket_replication(**rule)
    except ClientError:  # The first release only stored the rule; later ones need its destination.
        s3.create_bucket(Bucket="copy")
        s3.put_bucket_versioning(Bucket="copy", VersioningConfiguration={"Status": "Enabled"})
        s3.put_bucket_replication(**rule)
    s3.put_bucket_accelerate_configuration(Bucket=BUCKET, AccelerateConfiguration={"Status": "Enabled"})
    s3.put_bucket_request_payment(Bucket=BUCKET, RequestPaymentConfiguration={"Payer": "Requester"})


def _notifying(world: World, s3: Any) -> None:
    world.rest("POST", "/api/v1/webhooks/", {"tenant": "default", "name": "hook", "url": world.receiver.url})
    rule = {"Name": "suffix", "Value": ".jpg"}
    topic = {
        "Id": "pictures",
        "TopicArn": f"arn:aws:sns:{world.main.region}:default:hook",
        "Events": ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"],
        "Filter": {"Key": {"FilterRules": [rule]}},
    }
    s3.put_bucket_notification_configuration(Bucket=BUCKET, NotificationConfiguration={"TopicConfigurations": [topic]})


def _website(s3: Any) -> None:
    s3.create_bucket(Bucket=SITE)
    rules = [{"Condition": {"KeyPrefixEquals": "old/"}, "Redirect": {"ReplaceKeyPrefixWith": "new/"}}]
    pages = {"IndexDocument": {"Suffix": "index.html"}, "ErrorDocument": {"Key": "error.html"}, "RoutingRules": rules}
    s3.put_bucket_website(Bucket=SITE, WebsiteConfiguration=pages)
    public = [statement(SITE, "s3:GetObject"), statement(SITE, "s3:ListBucket", "")]
    s3.put_bucket_policy(Bucket=SITE, Policy=json.dumps({"Version": "2012-10-17", "Statement": public}))
    for page in ("index.html", "error.html", "new/index.html"):
        s3.put_object(Bucket=SITE, Key=page, Body=page.encode(), ContentType="text/html")

"""Where this version answers otherwise than a released one on purpose: a wrong result was corrected.

Each is a pattern for a complaint of the comparisons, and why no program is worse off.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

CORRECTIONS: dict[str, str] = {
    r"^identities/ListEntitiesForPolicy .*/PolicyUsers: had 1 members, has 2": (
        "whoever has the policy as permissions boundary is listed too, as on AWS"
    ),
    r"/attributes/Checksum/Checksum\w+: was '([^'-]+)-\d+', is '\1'$": (
        "GetObjectAttributes returns a composite checksum without the part count, as on AWS"
    ),
    r"^buckets/[^/]+/GetBucketDefaultStorageClass/Error: was '500', is not there any more$": (
        "the unknown subresource was answered with the bucket's listing, which the SDK could not always parse"
    ),
    r"^buckets/[^/]+/GetBucketPolicyStatus/PolicyStatus/IsPublic: was False, is True$": (
        "anybody could already read some of the bucket's objects"
    ),
    r"^control/buckets\[\d+\]/(public: was False, is True|public_through: had \d members, has \d: .*'objects'\])$": (
        "the REST API reports such a bucket as public too"
    ),
    r"^audit/\d+/(before|after)/url: was '(http://[^/]+)/.+', is '\2/\*\*\*'$": (
        "the path and query of a webhook's URL may contain a token; the webhook itself keeps its whole URL"
    ),
    r"^option ANVIL_SECRET_ENCRYPTION_\w+: kind was (.+), is \1 or (ID:)?Vault ciphertext$": (
        "every value that was accepted still is"
    ),
    r"^option IMPORT_MINIO: kind was false\W+true\W+partial, is false\W+true\W+objects\W+partial$": (
        "every value that was accepted still is"
    ),
    r"^option DATABASE_POOL_SIZE: default was `8`, is not set$": (
        "a value that is set means the same; without one, only a cluster's node with over four workers has fewer"
    ),
    r"^option PACK_AFTER_SECONDS: default was `300`, is not set$": (
        "a value that is set means the same; without one, only quiet buckets wait longer, which no client can see"
    ),
    r"^option REPAIR_BYTES_PER_SECOND: default was `64MiB`, is not set$": (
        "a value that is set means the same; without one, repairs yield to clients and may use at least the old rate"
    ),
    r"^option CROSS_REGION: default was `redirect`, is not set$": (
        "a value that is set means the same; without one, requests succeed where clients could not follow the redirect"
    ),
    r"^option MIN_PROFILE: default was `1\+0`, is not set$": (
        "a value that is set means the same; without one, a deployment with redundancy never writes without it"
    ),
    r"^option \w+ is not taken as (HTTP_BIND_ADDR|PUBLIC_GRPC_ADDR|ANVIL_CLUSTER_SECRET|\w+_KEY_PREVIOUS_KEYS) ": (
        "an upgrade step renames it, and the former name stops the start with that advice"
    ),
    r"does not take --(http-bind-addr|public-grpc-addr|anvil-cluster-secret|\S+-key-previous-keys|bucket-name) any": (
        "an upgrade step names the flag that remains"
    ),
    r"^option ENCRYPT_IN_CHUNKS is gone$|does not take --encrypt-in-chunks any": (
        "it only kept a rollback to 0.2.0 possible; an upgrade step removes it, and the node warns"
    ),
    r"^\w+ /api/v1/policies/\S* is gone$": "it was a deprecated copy of /api/v1/grants/, which an upgrade step names",
    r"^(DeleteObjects|PutObjectRetention) takes `.+`, not `object:(delete|write)`$": (
        "writing must not include destroying versions or locking; an upgrade step says how to grant these rights"
    ),
}


def unexplained(complaints: Iterable[str]) -> list[str]:
    return [text for text in complaints if not any(re.search(pattern, text) for pattern in CORRECTIONS)]

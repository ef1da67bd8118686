"""Validates the names of buckets, regions, tenants, apps and keys, and the actions and resources of grants.

Bucket names follow "General purpose bucket naming rules" in the Amazon S3 user guide, including the legacy rule that
each dot-separated label starts and ends with a letter or digit. The names of Anvil's own endpoints on the API port are
also reserved.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from itertools import islice
from typing import NoReturn

from dataplane.access.actions import CHOICES
from dataplane.access.grants import action_is_known
from dataplane.errors import InvalidArgument, InvalidBucketName

DEFAULT_TENANT = "default"
"""The tenant of the first start. It is the operator's unless OPERATOR_TENANT names another."""

RESERVED_BUCKET_NAMES = frozenset({"ready", "health", "metrics"})
"""The names that are reserved because path-style requests for them would reach the health endpoints."""

_RESERVED_PREFIXES = ("xn--", "sthree-", "amzn-s3-demo-")
_RESERVED_SUFFIXES = ("-s3alias", "--ol-s3", ".mrap", "--x-s3", "--table-s3")
_BUCKET_CHARACTERS = re.compile(r"[a-z0-9.-]+\Z")
_IPV4_SHAPE = re.compile(r"\d+\.\d+\.\d+\.\d+\Z")

_REGION_NAME = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\Z")
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}\Z")
_KEY_NAME = re.compile(r"[A-Za-z][A-Za-z0-9/._-]{0,127}\Z")
_KEY_ID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\Z", re.IGNORECASE)

RESOURCE_LIMIT_CHARACTERS = 1_100
"""The maximum length of a grant's resource, enough for a 63-character bucket name, a slash and a 1,024-character
key.
"""


def validate_bucket_name(name: str) -> None:
    """Validate a bucket name, raising `InvalidBucketName` for the first rule that it breaks."""

    def refuse(reason: str) -> NoReturn:
        raise InvalidBucketName(name, reason)

    if not 3 <= len(name) <= 63:
        refuse(f"it has {len(name)} characters; 3 to 63 are allowed.")
    if not _BUCKET_CHARACTERS.match(name):
        refuse("only lower-case letters, digits, dots and hyphens are allowed.")
    if ".." in name:
        refuse("two dots must not follow each other.")
    if any(label.startswith("-") or label.endswith("-") for label in name.split(".")):
        refuse("it, and every part between dots, must start and end with a letter or digit.")
    if name.startswith(".") or name.endswith("."):
        refuse("it must start and end with a letter or digit.")
    if _IPV4_SHAPE.match(name):
        refuse("it must not look like an IP address.")
    for prefix in _RESERVED_PREFIXES:
        if name.startswith(prefix):
            refuse(f"the prefix {prefix!r} is reserved.")
    for suffix in _RESERVED_SUFFIXES:
        if name.endswith(suffix):
            refuse(f"the suffix {suffix!r} is reserved.")
    if name in RESERVED_BUCKET_NAMES:
        refuse("the name is reserved for an endpoint of the server.")


def validate_new_bucket_name(name: str) -> None:
    """Validate the name of a bucket that does not exist yet. Earlier releases allowed a bucket named `minio`."""
    validate_bucket_name(name)
    if name == "minio":
        raise InvalidBucketName(name, "the name is reserved for MinIO's health and admin endpoints.")


def validate_region_name(name: str, *, argument: str = "region") -> None:
    """Validate a region or cell name. These names appear in signatures, host names and metrics."""
    if not _REGION_NAME.match(name):
        raise InvalidArgument(
            argument, name, "1 to 63 lower-case letters, digits and hyphens, no hyphen at either end."
        )


def validate_name(name: str, *, argument: str) -> None:
    """Validate a tenant or app name. Slashes are forbidden so that `tenant/app` is unambiguous."""
    if not _NAME.match(name):
        raise InvalidArgument(
            argument, name, "1 to 63 letters, digits, dots, hyphens and underscores, the first a letter or digit."
        )


def validate_key_name(name: str) -> None:
    """Validate an encryption key name. As in AWS aliases, slashes are allowed, so `aws/s3` is valid."""
    if not _KEY_NAME.match(name) or is_key_id(name):
        raise InvalidArgument(
            "key name",
            name,
            "1 to 128 letters, digits, slashes, dots, hyphens and underscores, the first a letter, and not like an id.",
        )


def is_key_id(reference: str) -> bool:
    """Return whether a key reference is an ID rather than a name."""
    return _KEY_ID.match(reference) is not None


def validate_action(action: str) -> None:
    if not action_is_known(action):
        raise InvalidArgument("action", action, f"not an action; choose one of {CHOICES}.")


def validate_resource(resource: str) -> None:
    if not resource:
        raise InvalidArgument("resource", resource, "empty; give a bucket, bucket/key, a prefix ending in * or *.")
    if len(resource) > RESOURCE_LIMIT_CHARACTERS:
        raise InvalidArgument(
            "resource", resource[:64] + "...", f"at most {RESOURCE_LIMIT_CHARACTERS} characters are allowed."
        )
    if "*" in resource[:-1]:
        raise InvalidArgument("resource", resource, "a * is allowed as the last character only.")
    if "\0" in resource:
        raise InvalidArgument("resource", resource, "a NUL character is not allowed.")


def first_names(names: Iterable[str], limit: int = 10) -> str:
    """List names for a message, and end a long list with "and others"."""
    listed = list(islice(names, limit + 1))
    return ", ".join(listed[:limit]) + (" and others" if listed[limit:] else "")

"""The options for what a node sets up before it becomes ready, such as the root user and buckets."""

from __future__ import annotations

import dataclasses
import re
from pathlib import Path
from typing import Final

from anvil_site.configuration import option_kinds as kinds
from anvil_site.configuration.monitoring_options import MonitoringOptions
from anvil_site.configuration.option_definition import option
from control.naming import validate_new_bucket_name
from dataplane.access.key_rules import validate_secret_key, validate_user_name
from dataplane.errors import InvalidArgument, InvalidBucketName

DISPOSABLE_VARIABLE = "ANVIL_INTERNAL_DISPOSABLE"
"""The variable that marks a test's temporary node, which stops without a drain or a checkpoint."""
IMPORTING_VARIABLE: Final = "ANVIL_INTERNAL_IMPORTING"
"""The variable that marks the private node of IMPORT_MINIO. It is never ready, and creates no buckets of its own."""
ANONYMOUS_ACCESS: Final = ("none", "private", "download", "upload", "public")


@dataclasses.dataclass(frozen=True, slots=True)
class DefaultBucket:
    name: str
    anonymous_access: str = "none"

    def __str__(self) -> str:
        return f"{self.name}:{self.anonymous_access}".removesuffix(":none")


def _default_buckets(text: str) -> tuple[DefaultBucket, ...]:
    found: dict[str, DefaultBucket] = {}
    for entry in re.findall(r"[^,;\s]+", text):
        name, _, access = entry.partition(":")
        bucket = DefaultBucket(name, access or "none")
        try:
            validate_new_bucket_name(name)
        except InvalidBucketName as error:
            raise ValueError(f"contains an invalid name. {error}") from None
        if bucket.anonymous_access not in ANONYMOUS_ACCESS:
            raise ValueError(f"contains the unknown policy {access!r}; choose from {', '.join(ANONYMOUS_ACCESS)}")
        if found.setdefault(name, bucket) != bucket:
            raise ValueError(f"lists {name!r} with two different policies; remove one")
    return tuple(found.values())


_DEFAULT_BUCKETS: Final = kinds.OptionKind("comma-separated list of NAME or NAME:POLICY", _default_buckets, many=True)


@dataclasses.dataclass(frozen=True, slots=True, kw_only=True)
class ProvisioningOptions(MonitoringOptions):
    root_user: str | None = option(
        "ROOT_USER",
        kinds.TEXT,
        "",
        "Access key of the app `default/root`, and name of a console super admin. It is applied at every start and "
        "replaces the previous root user, so use the same value on all nodes. Without it, a node with an embedded "
        "database generates credentials at its first start.",
    )
    root_password: str | None = option(
        "ROOT_PASSWORD",
        kinds.TEXT,
        "",
        "Secret key and console password of ROOT_USER, with at least 8 characters.",
        secret=True,
    )
    default_buckets: tuple[DefaultBucket, ...] = option(
        "DEFAULT_BUCKETS",
        _DEFAULT_BUCKETS,
        "",
        "Buckets to create before the node is ready, such as media,static:download. The policies download, upload and "
        "public allow anonymous access. An existing bucket changes only if its policy leaves this option.",
    )
    import_minio: str = option(
        "IMPORT_MINIO",
        kinds.choice("false", "true", "objects", "partial"),
        "false",
        "Whether `anvil server` imports the data that MinIO has left in its directories before it serves clients. "
        "With true, it exits if anything cannot be imported. With objects, it exits only if objects are missing. "
        "With partial, it names what is missing and serves the rest.",
    )
    apply_file: Path | None = option(  # noqa: RUF009 - a path is immutable
        "APPLY_FILE",
        kinds.PATH,
        "",
        "A file that the node applies at every start, as `anvil apply` does. A mistake in it prevents the start. "
        "Once the deployment is in use, a revoked secret or a conflict with its state is skipped with a warning.",
    )
    stateful_set: str | None = option(
        "KUBERNETES_STATEFUL_SET",
        kinds.TEXT,
        "",
        "The StatefulSet of this pod, which the Helm chart sets. A node with an empty volume then replaces the "
        "previous node of its pod, and is ready when the lost shards have been rebuilt.",
    )
    pod_join_secret: str | None = option(
        "POD_JOIN_SECRET",
        kinds.TEXT,
        "",
        "A random secret of at least 32 characters with which `anvil pod start` joins the cluster of its StatefulSet. "
        "Its holder can get all secrets of the cluster.",
        secret=True,
    )


def root_user_problems(
    name: str | None, password: str | None, variables: tuple[str, str] = ("ROOT_USER", "ROOT_PASSWORD")
) -> list[str]:
    """Validate a complete pair. A single variable may belong to another program, and only causes a warning."""
    if not name or not password:
        return []
    problems = []
    for variable, validate, value in zip(
        variables, (validate_user_name, validate_secret_key), (name, password), strict=True
    ):
        try:
            validate(value)
        except InvalidArgument as error:
            problems.append(f"{variable}: {error}")
    return problems

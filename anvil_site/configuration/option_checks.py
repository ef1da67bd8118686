"""Validates combinations of options."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from pathlib import Path

from anvil_site.configuration.env_file import has_comment
from anvil_site.configuration.option_definition import ADVICE_FOR_SECRETS
from anvil_site.configuration.options import Options
from anvil_site.configuration.provisioning_options import root_user_problems
from anvil_site.configuration.sign_in_setup import sign_in_problems
from gossip.core.metadata import MAX_ADDRESSES

MINIMUM_SECRET_CHARACTERS = 16


def find_option_conflicts(options: Options, *, needs_secrets: bool = True) -> list[str]:
    """Return an error message for each conflict between options."""
    problems = root_user_problems(options.root_user, options.root_password)
    urls = (options.global_database_url, options.regional_database_url)
    if any(urls) and not all(urls):
        missing, given = ("GLOBAL", "REGIONAL") if urls[0] is None else ("REGIONAL", "GLOBAL")
        problems.append(
            f"{missing}_DATABASE_URL is missing: {given}_DATABASE_URL is set, and a node has either both or neither "
            "(then it runs its own PostgreSQL)"
        )
    if options.global_database_direct_url and not options.global_database_url:
        problems.append("GLOBAL_DATABASE_URL is missing: GLOBAL_DATABASE_DIRECT_URL is only another way to it")
    if any(urls) and needs_secrets:
        problems += [
            f"{variable} is missing: {ADVICE_FOR_SECRETS}"
            for variable, value in (
                ("JWT_SECRET", options.jwt_secret),
                ("ANVIL_SECRET_ENCRYPTION_KEY", options.secret_encryption_key),
            )
            if value is None
        ]
    problems += [
        f"{variable}: its value has fewer than {MINIMUM_SECRET_CHARACTERS} characters"
        for variable, value in (
            ("JWT_SECRET", options.jwt_secret),
            ("CLUSTER_SECRET", options.cluster_secret),
            ("CLUSTER_SECRET_PREVIOUS", options.cluster_secret_previous),
            ("DJANGO_SECRET_KEY", options.django_secret_key),
        )
        if value is not None and len(value) < MINIMUM_SECRET_CHARACTERS
    ]
    problems += options.vault_problems() + _server_key_problems(options)
    problems += _cluster_problems(options) + _model_problems(options) + _tls_problems(options)
    problems += _wal_compression_problems(options)
    if options.cache_backend == "redis" and options.redis_url is None:
        problems.append("REDIS_URL is missing: CACHE_BACKEND is redis")
    if options.api_listen.port != 0 and options.api_listen.port == options.admin_listen.port:
        problems.append(
            f"ADMIN_LISTEN_ADDR: {options.admin_listen} has the port of API_LISTEN_ADDR ({options.api_listen})"
        )
    if options.transfer_memory_bytes < 8 * options.segment_bytes:
        problems.append(
            f"TRANSFER_MEMORY: {options.transfer_memory_bytes} bytes are fewer than eight segments (SEGMENT_BYTES is "
            f"{options.segment_bytes}); a large upload and a download would not fit at the same time"
        )
    if not isinstance(mirrors := options.embedded_database_mirrors, str):
        unknown_paths = [path for path in mirrors or () if path not in options.storage_paths]
        problems += [
            f"EMBEDDED_DATABASE_MIRRORS: {path} is not one of the paths in STORAGE_PATH" for path in unknown_paths
        ]
        if len(set(mirrors or ())) == 0:
            problems.append("EMBEDDED_DATABASE_MIRRORS: names no storage path; write auto or off")
    return problems + sign_in_problems(options) + _path_problems(options.storage_paths)


def variables_with_comments(options: Options) -> list[str]:
    """Return the variables whose value contains ` #`. systemd and Docker treat such a comment as part of the value."""
    return [
        field.metadata["variable"]
        for field in dataclasses.fields(options)
        if has_comment(str(getattr(options, field.name)))
    ]


def _wal_compression_problems(options: Options) -> list[str]:
    return [
        f"EMBEDDED_DATABASE_SETTINGS: {setting} writes WAL that some builds of PostgreSQL cannot replay; "
        "use wal_compression=pglz"
        for setting in options.embedded_database_settings
        if options.embedded_database and setting.lower() in ("wal_compression=lz4", "wal_compression=zstd")
    ]


def _server_key_problems(options: Options) -> list[str]:
    problems = []
    if isinstance(options.secret_encryption_key, bytes):  # Ciphertexts are compared after they are unwrapped.
        for key_id, key in options.secret_encryption_previous_keys:
            if (
                key_id == options.secret_encryption_key_id
                and isinstance(key, bytes)
                and key != options.secret_encryption_key
            ):
                problems.append(
                    f"ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS: {key_id!r} is also the current key's id; "
                    "give the new key another ANVIL_SECRET_ENCRYPTION_KEY_ID"
                )
    return problems


def _cluster_problems(options: Options) -> list[str]:
    problems = []
    for variable, value in (
        ("BOOTSTRAP_ADDRS", options.bootstrap_addrs),
        ("CLUSTER_DNS_NAME", options.cluster_dns_name),
        ("CLUSTER_KUBERNETES_SELECTOR", options.cluster_kubernetes_selector),
    ):
        if value and options.cluster_secret is None:
            problems.append(f"CLUSTER_SECRET is missing: {variable} is set, and peers authenticate with the secret")
        if value and not (options.global_database_url or options.regional_database_url):
            problems.append(
                f"GLOBAL_DATABASE_URL and REGIONAL_DATABASE_URL are missing: {variable} is set, and the nodes of a "
                "cluster share their databases"
            )
    if len(options.public_cluster_addrs) > MAX_ADDRESSES:
        problems.append(f"PUBLIC_CLUSTER_ADDRS: names more than {MAX_ADDRESSES} addresses")
    return problems


def _tls_problems(options: Options) -> list[str]:
    public = options.public_api or ""
    if not options.refuses_plain_http or not public.startswith("http://"):
        return []
    return [
        f"PUBLIC_API_ADDR: {public} is plain HTTP, which a node with TLS_DIRECTORY refuses; "
        f"write https://{public.removeprefix('http://')}, or set TLS_REQUIRED=false"
    ]


def _model_problems(options: Options) -> list[str]:
    if options.embeddings_folder is not None and options.embeddings_url is not None:
        return [f"EMBEDDINGS_FOLDER: {options.embeddings_folder} is set beside EMBEDDINGS_URL; leave one of them out"]
    return []


def _path_problems(paths: Sequence[Path]) -> list[str]:
    if not paths:
        return ["STORAGE_PATH: names no directory"]
    problems = []
    for index, path in enumerate(paths):
        for other in paths[index + 1 :]:
            if path == other or path in other.parents or other in path.parents:
                problems.append(f"STORAGE_PATH: {path} and {other} overlap; each store needs its own directory")
    return problems

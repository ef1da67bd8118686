"""Reads the variables with which MinIO's volume can be decrypted."""

from __future__ import annotations

from collections.abc import Mapping

from anvil_cli.minio_volume.keys import KMS_VARIABLE, MinioSecrets
from anvil_site.configuration.minio_sources import read_secret
from anvil_site.configuration.minio_variables import ROOT_PAIRS


def read_minio_secrets(environ: Mapping[str, str]) -> MinioSecrets:
    """Raises `InvalidOptions` or `UsageError`."""
    pairs = ((read_secret(environ, user), read_secret(environ, password)) for user, password in ROOT_PAIRS)
    return MinioSecrets.parse(*next(filter(any, pairs), ("", "")), read_secret(environ, KMS_VARIABLE))

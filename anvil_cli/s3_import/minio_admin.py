"""A client for MinIO's admin API, which Anvil also serves."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from typing import Any, Final

from anvil.s3.client import S3Client
from anvil.s3.errors import CommandFailed, NotFoundError, S3ResponseError, UsageError
from anvil.s3.request_signing import Credential
from dataplane.crypto.sealed_body import SealAlgorithm, open_body, seal_body

_ALGORITHM: Final = SealAlgorithm.PBKDF2_AES_GCM
"""The default algorithm, Argon2id, would cost each side 150 ms for every body."""
_ALGORITHM_OFFSET: Final = 32
REFUSALS: Final = (400, 403, 404, 405, 426, 501)
"""The responses of other stores and earlier releases, and those to a key without the permission."""


class MinioAdminClient:
    def __init__(self, store: S3Client) -> None:
        self._connection = store.connection

    @property
    def credential(self) -> Credential:
        endpoint = self._connection.endpoint
        if (credential := endpoint.current_credential()) is None:
            raise UsageError(f"there is no access key for {endpoint.url}; give it one with `anvil alias set`")
        return credential

    def request(self, method: str, route: str, query: Mapping[str, str] | None = None, body: bytes = b"") -> bytes:
        headers = {"x-amz-content-sha256": hashlib.sha256(body).hexdigest(), "x-anvil-sealed-kind": f"{_ALGORITHM:d}"}
        return self._connection.request(method, f"/minio/admin/v3/{route}", query, headers=headers, body=body).body

    def get(self, route: str, query: Mapping[str, str] | None = None, *, sealed: bool = False) -> Any:
        body = self.request("GET", route, query)
        try:
            return json.loads(open_body(self.credential.secret_key, body) if sealed else body)
        except ValueError as error:
            raise CommandFailed(f"the response to {route} is not valid: {error}") from error

    def seal(self, fields: Mapping[str, Any]) -> bytes:
        return seal_body(self.credential.secret_key, json.dumps(fields).encode(), _ALGORITHM)

    def is_anvil(self) -> bool:
        """Return whether the server seals responses as requested. Unlike a Server header, this survives proxies."""
        return self.request("GET", "list-users")[_ALGORITHM_OFFSET] == _ALGORITHM

    def deployment_id(self) -> str:
        """Return the ID that MinIO also stores on its drives, or "" if the server does not give it to this key."""
        try:
            return str(self.get("info").get("deploymentID") or "")
        except S3ResponseError as error:
            if error.http_status not in REFUSALS:
                raise
            return ""

    def exported_settings(self) -> str:
        """Return the text of `mc admin config export`, which contains secrets."""
        try:
            return open_body(self.credential.secret_key, self.request("GET", "config")).decode(errors="replace")
        except ValueError as error:
            raise CommandFailed(f"the response to config is not valid: {error}") from error

    def quota(self, bucket: str) -> int:
        """Return the bucket's quota in bytes, or 0 if it has none."""
        try:
            found = self.get("get-bucket-quota", {"bucket": bucket})
        except NotFoundError:
            return 0
        return int(found.get("size") or found.get("quota") or 0)

    def set_quota(self, bucket: str, size: int) -> None:
        body = json.dumps({"quota": size, "size": size, "quotatype": "hard"}).encode()
        self.request("PUT", "set-bucket-quota", {"bucket": bucket}, body)

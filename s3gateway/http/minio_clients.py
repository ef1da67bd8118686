"""Recognizes MinIO's clients, and refuses those of MinIO's extensions to S3 that would otherwise be ignored."""

from __future__ import annotations

from typing import Final

from dataplane.contracts.minio_differences import MinioDifference
from s3gateway.http.errors import S3Error
from s3gateway.http.headers import Header, safe_header_value
from s3gateway.http.request import S3Request

READ_INSIDE_ZIP: Final = b"x-minio-extract"
FORCE_DELETE: Final = b"x-minio-force-delete"
REPLICATION_PARAMETERS: Final = frozenset(
    f"replication-{name}" for name in ("metrics", "check", "reset", "reset-status", "reset-cancel")
)


def is_minio_client(request: S3Request) -> bool:
    """Return whether the request comes from mc or one of MinIO's SDKs."""
    return request.headers.get(b"user-agent", b"").startswith(b"MinIO (")


def minio_refusal(difference: MinioDifference) -> S3Error:
    """Build the error that names Anvil's equivalent."""
    return S3Error("NotImplemented", difference.message)


def minio_error_headers(request: S3Request, error: S3Error) -> list[Header]:
    """Return the headers from which MinIO's clients read the error of a HEAD request, whose response has no body."""
    if not is_minio_client(request):
        return []
    return [
        (b"x-minio-error-code", error.code.encode()),
        (b"x-minio-error-desc", safe_header_value(error.message).strip()),
    ]


def reject_path_inside_zip(request: S3Request, key: str) -> None:
    if request.headers[READ_INSIDE_ZIP] == b"true" and ".zip/" in (key or request.query.get("prefix")):
        raise minio_refusal(MinioDifference.ZIP)

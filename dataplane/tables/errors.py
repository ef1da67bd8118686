"""The errors of the catalog, with the types and status codes of Iceberg's REST protocol."""

from __future__ import annotations

import enum

MAX_MESSAGE_CHARACTERS = 1500


class ErrorKind(enum.Enum):
    BAD_REQUEST = ("BadRequestException", 400)
    NOT_AUTHENTICATED = ("NotAuthorizedException", 401)
    FORBIDDEN = ("ForbiddenException", 403)
    NO_WAREHOUSE = ("NoSuchWarehouseException", 404)
    NO_NAMESPACE = ("NoSuchNamespaceException", 404)
    NO_TABLE = ("NoSuchTableException", 404)
    UNSUPPORTED = ("UnsupportedOperationException", 406)
    ALREADY_EXISTS = ("AlreadyExistsException", 409)
    NOT_EMPTY = ("NamespaceNotEmptyException", 409)
    COMMIT_FAILED = ("CommitFailedException", 409)
    """The commit was certainly not applied. Clients may delete the files that they wrote for it."""
    UNPROCESSABLE = ("UnprocessableEntityException", 422)
    COMMIT_UNKNOWN = ("CommitStateUnknownException", 500)
    UNAVAILABLE = ("ServiceUnavailableException", 503)


class CatalogError(Exception):
    def __init__(self, kind: ErrorKind, message: str) -> None:
        super().__init__(message[:MAX_MESSAGE_CHARACTERS])
        self.kind = kind


class StaleTableError(Exception):
    """A table changed after it was looked up. Nothing was committed, so the operation can start again."""


def bad_request(message: str) -> CatalogError:
    return CatalogError(ErrorKind.BAD_REQUEST, message)


def conflict(message: str) -> CatalogError:
    return CatalogError(ErrorKind.COMMIT_FAILED, message)

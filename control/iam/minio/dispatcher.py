"""Runs admin calls in thread pools, and decrypts and encrypts their bodies."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Final

from django.db import transaction

from control.directory.orm_threads import OrmThreadPool
from control.iam.call import IamConfig
from control.iam.minio.call import AdminCall, AdminRoute
from control.iam.minio.fields import bad_body
from control.iam.minio.table import find_route
from control.services.iam import entities
from control.services.invalidations import InvalidationKind
from dataplane.access.minio_admin import has_self_service, might_allow_admin_call
from dataplane.access.sessions import require_unlimited
from dataplane.contracts.minio_admin import MinioAdminRequest, MinioAdminResponse, unsupported_route
from dataplane.crypto.sealed_body import BodySealer, SealAlgorithm, SealedBodyError, open_body
from dataplane.errors import Overloaded

WAITING_LIMIT: Final = 64
"""The maximum number of unfinished encrypted calls. Each occupies one of the worker's slots for S3 requests."""
TENANT_WAITING_LIMIT: Final = 16


class AdminDispatcher:
    """The dispatcher of one worker. Encrypted calls share a single thread, because each needs 64 MiB."""

    def __init__(self, config: IamConfig, threads: OrmThreadPool, invalidate: Callable[[str, str], None]) -> None:
        self._config = config
        self._threads = threads
        self._invalidate = invalidate
        self._sealing_thread = OrmThreadPool("minio-admin", 1, repeatable=False, waiting_limit=WAITING_LIMIT)
        self._sealer = BodySealer()
        self._unfinished: Counter[int] = Counter()

    def close(self) -> None:
        self._sealing_thread.close()

    async def handle(self, request: MinioAdminRequest) -> MinioAdminResponse:
        route, tenant_id = _admitted_route(request), request.credential.principal.tenant_id
        if self._unfinished[tenant_id] >= TENANT_WAITING_LIMIT:
            raise Overloaded("The tenant's queue of admin requests")
        threads = self._sealing_thread if route.sealed_request or route.sealed_response else self._threads
        self._unfinished[tenant_id] += 1
        try:
            response = await threads.submit(self._perform, route, request)
        finally:
            self._unfinished -= Counter({tenant_id: 1})
        if route.method != "GET" and route.affects_caches:
            self._invalidate(InvalidationKind.TENANT, str(tenant_id))
        return response

    def _perform(self, route: AdminRoute, request: MinioAdminRequest) -> MinioAdminResponse:
        secret = request.credential.secret_key
        try:
            body = open_body(secret, request.body) if route.sealed_request else request.body
        except SealedBodyError as error:
            raise bad_body(str(error)) from None
        with transaction.atomic():
            call = AdminCall(request, route, body, self._config)
            if route.changes_identities:
                call.iam.tenant = entities.lock_tenant(call.principal.tenant_id)
            result = route.handler(call)
            if not call.is_authorized:
                raise RuntimeError(f"The handler of {route.path} did not authorize its call.")
        body = b"" if result is None else json.dumps(result, default=_format_time, separators=(",", ":")).encode()
        if route.sealed_response:
            algorithm = SealAlgorithm.PBKDF2_AES_GCM if request.is_anvil_client else SealAlgorithm.ARGON2ID_AES_GCM
            body = self._sealer.seal(secret, body, algorithm)
        return MinioAdminResponse(route.status, body)


def _admitted_route(request: MinioAdminRequest) -> AdminRoute:
    """Return the request's route, unless the caller can be refused without the database or the body."""
    route, principal = find_route(request.method, request.route), request.credential.principal
    if route is None:
        raise unsupported_route(request.method, request.route)
    if route.changes_identities:
        require_unlimited(principal)
    iam_actions = [f"iam:{operation}" for operation in route.iam_operations]
    if not (route.self_service and has_self_service(principal)) and not might_allow_admin_call(
        principal, route.actions, iam_actions
    ):
        raise route.access_denied()
    return route


def _format_time(moment: datetime) -> str:
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")

"""The services of the native API, ready to be added to a gRPC server."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from importlib import import_module
from importlib.util import find_spec
from typing import Any

import grpc.aio

from dataplane.native.authentication import CallAuthenticator
from dataplane.native.authorizer import Authorizer
from dataplane.native.servicers.auth import AuthServicer
from dataplane.native.servicers.buckets import BucketServicer
from dataplane.native.servicers.leases import LeaseServicer, UserLeaseStore
from dataplane.native.servicers.links import LinkServicer
from dataplane.native.servicers.objects import ObjectServicer
from dataplane.native.servicers.personaldb import PersonalDbServicer
from dataplane.native.servicers.search import SearchServicer
from dataplane.native.servicers.streams import StreamServicer
from dataplane.native.servicers.uploads import UploadServicer
from dataplane.native.servicers.watch import WatchServicer
from dataplane.native.v1 import (
    auth_pb2,
    auth_pb2_grpc,
    buckets_pb2_grpc,
    leases_pb2_grpc,
    links_pb2_grpc,
    objects_pb2_grpc,
    personaldb_pb2_grpc,
    search_pb2_grpc,
    streams_pb2_grpc,
    uploads_pb2_grpc,
    watch_pb2_grpc,
)
from dataplane.objects.store import ObjectStore
from dataplane.ports import Directory
from dataplane.relations.port import RelationshipStore
from dataplane.runtime.clock import Clock
from dataplane.runtime.extras import install_advice
from dataplane.watch.watches import WatchManager

_RELATION_METHODS = {
    "PermissionsService": "CheckPermission CheckBulkPermissions ExpandPermissionTree LookupResources LookupSubjects "
    "ReadRelationships WriteRelationships DeleteRelationships",
    "SchemaService": "ReadSchema WriteSchema",
    "WatchService": "Watch",
}


@dataclass(frozen=True, slots=True)
class NativeService:
    """A service that can be added to a server. `name` is fully qualified, for health checks and reflection."""

    name: str
    add_to: Callable[[grpc.aio.Server], None]


def native_services(
    directory: Directory,
    jwt_secret: str,
    clock: Clock,
    relations: RelationshipStore | None = None,
    *,
    authorizer: Authorizer | None = None,
    objects: ObjectStore | None = None,
    watches: WatchManager | None = None,
    leases: UserLeaseStore | None = None,
) -> list[NativeService]:
    """Return the services that the given components can support.

    All services on buckets and objects need `authorizer` and `objects`. Watches and PersonalDB also need `watches`, and
    leases need `leases`. The SpiceDB services need `relations`.
    """
    if authorizer is None:
        callers = CallAuthenticator(directory, jwt_secret, clock)
    else:
        callers = CallAuthenticator(
            directory, jwt_secret, clock, authorizer.condition_values, authorizer.client_address
        )
    auth = AuthServicer(callers, jwt_secret, clock)
    services = [
        NativeService(
            name=auth_pb2.DESCRIPTOR.services_by_name["AuthService"].full_name,
            add_to=lambda server: auth_pb2_grpc.add_AuthServiceServicer_to_server(auth, server),  # type: ignore[no-untyped-call]
        )
    ]
    if authorizer is not None and objects is not None:
        services += _object_services(callers, authorizer, objects)
        if watches is not None:
            watch = WatchServicer(callers, authorizer, watches)
            services.append(
                NativeService(
                    "anvil.v1.WatchService",
                    lambda server: watch_pb2_grpc.add_WatchServiceServicer_to_server(watch, server),  # type: ignore[no-untyped-call]
                )
            )
            personal_dbs = PersonalDbServicer(callers, authorizer, watches)
            services.append(
                NativeService(
                    "anvil.v1.PersonalDbService",
                    lambda server: personaldb_pb2_grpc.add_PersonalDbServiceServicer_to_server(personal_dbs, server),  # type: ignore[no-untyped-call]
                )
            )
        if leases is not None:
            lease_servicer = LeaseServicer(callers, authorizer, leases)
            services.append(
                NativeService(
                    "anvil.v1.LeaseService",
                    lambda server: leases_pb2_grpc.add_LeaseServiceServicer_to_server(lease_servicer, server),  # type: ignore[no-untyped-call]
                )
            )
    if relations is not None and _has_relations_extra():
        services += _relation_services(relations, callers)
    elif relations is not None:
        services.append(NativeService("", _add_missing_relations))
    return services


def _object_services(callers: CallAuthenticator, authorizer: Authorizer, objects: ObjectStore) -> list[NativeService]:
    bucket_servicer = BucketServicer(callers, authorizer, objects)
    object_servicer = ObjectServicer(callers, authorizer, objects)
    links = LinkServicer(callers, authorizer, objects)
    search = SearchServicer(callers, authorizer)
    streams = StreamServicer(callers, authorizer, objects)
    uploads = UploadServicer(callers, authorizer, objects)
    return [
        NativeService(
            "anvil.v1.BucketService",
            lambda server: buckets_pb2_grpc.add_BucketServiceServicer_to_server(bucket_servicer, server),  # type: ignore[no-untyped-call]
        ),
        NativeService(
            "anvil.v1.ObjectService",
            lambda server: objects_pb2_grpc.add_ObjectServiceServicer_to_server(object_servicer, server),  # type: ignore[no-untyped-call]
        ),
        NativeService(
            "anvil.v1.LinkService",
            lambda server: links_pb2_grpc.add_LinkServiceServicer_to_server(links, server),  # type: ignore[no-untyped-call]
        ),
        NativeService(
            "anvil.v1.SearchService",
            lambda server: search_pb2_grpc.add_SearchServiceServicer_to_server(search, server),  # type: ignore[no-untyped-call]
        ),
        NativeService(
            "anvil.v1.StreamService",
            lambda server: streams_pb2_grpc.add_StreamServiceServicer_to_server(streams, server),  # type: ignore[no-untyped-call]
        ),
        NativeService(
            "anvil.v1.UploadService",
            lambda server: uploads_pb2_grpc.add_UploadServiceServicer_to_server(uploads, server),  # type: ignore[no-untyped-call]
        ),
    ]


def import_optional_services() -> None:
    """Import the services of the installed extras ahead of `native_services`."""
    if _has_relations_extra():
        for name in ("permissions", "relation_watch", "schema"):
            import_module(f"dataplane.native.servicers.{name}")


def _add_missing_relations(server: grpc.aio.Server) -> None:
    """Tell the clients of SpiceDB's API how to get it."""

    async def refuse(_: bytes, context: Any) -> None:
        await context.abort(grpc.StatusCode.UNIMPLEMENTED, f"This API needs an extra: {install_advice('relations')}")

    handler = grpc.unary_unary_rpc_method_handler(refuse)
    for service, methods in _RELATION_METHODS.items():
        handlers = dict.fromkeys(methods.split(), handler)
        server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler(f"authzed.api.v1.{service}", handlers)])


def _has_relations_extra() -> bool:
    return find_spec("authzed") is not None


def _relation_services(relations: RelationshipStore, callers: CallAuthenticator) -> list[NativeService]:
    from authzed.api.v1 import (  # noqa: PLC0415
        permission_service_pb2_grpc,
        schema_service_pb2_grpc,
        watch_service_pb2_grpc,
    )

    from dataplane.native.servicers.permissions import PermissionsServicer  # noqa: PLC0415
    from dataplane.native.servicers.relation_watch import RelationWatchServicer  # noqa: PLC0415
    from dataplane.native.servicers.schema import SchemaServicer  # noqa: PLC0415

    permissions, schema = PermissionsServicer(relations, callers), SchemaServicer(relations, callers)
    watch = RelationWatchServicer(relations, callers)
    return [
        NativeService(
            "authzed.api.v1.PermissionsService",
            lambda server: permission_service_pb2_grpc.add_PermissionsServiceServicer_to_server(permissions, server),
        ),
        NativeService(
            "authzed.api.v1.SchemaService",
            lambda server: schema_service_pb2_grpc.add_SchemaServiceServicer_to_server(schema, server),
        ),
        NativeService(
            "authzed.api.v1.WatchService",
            lambda server: watch_service_pb2_grpc.add_WatchServiceServicer_to_server(watch, server),
        ),
    ]

"""A minimal blocking client of the native API, for commands that do not run an event loop."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final
from urllib.parse import urlsplit

import grpc

from anvil.s3.signature import native_signature
from dataplane.native.v1 import auth_pb2, auth_pb2_grpc, objects_pb2, objects_pb2_grpc

_TIMEOUT_SECONDS: Final = 20.0


class NativeCallError(ConnectionError):
    """A native call failed. The message contains the gRPC status and its details."""


class BlockingNativeClient:
    def __init__(self, channel: grpc.Channel) -> None:
        self._auth: Any = auth_pb2_grpc.AuthServiceStub(channel)  # type: ignore[no-untyped-call]
        self._objects: Any = objects_pb2_grpc.ObjectServiceStub(channel)  # type: ignore[no-untyped-call]

    def access_token(self, client_id: str, client_secret: str) -> str:
        signature = native_signature(client_id, client_secret, int(time.time()), ())
        request = auth_pb2.GetAccessTokenRequest(client_id=client_id, client_secret=signature)
        return str(self._auth.GetAccessToken(request, timeout=_TIMEOUT_SECONDS).access_token)

    def put(self, bearer: str, bucket: str, key: str, data: bytes) -> None:
        header = objects_pb2.PutObjectHeader(bucket=bucket, key=key)
        request = objects_pb2.PutObjectRequest(header=header, data=data, last=True)
        self._objects.PutObject(iter([request]), metadata=_auth_metadata(bearer), timeout=_TIMEOUT_SECONDS)

    def get(self, bearer: str, bucket: str, key: str) -> bytes:
        request = objects_pb2.GetObjectRequest(bucket=bucket, key=key)
        replies = self._objects.GetObject(request, metadata=_auth_metadata(bearer), timeout=_TIMEOUT_SECONDS)
        return b"".join(reply.data for reply in replies)


@contextmanager
def native_client(url: str) -> Iterator[BlockingNativeClient]:
    """Yield a client for the node at `url`. gRPC errors in the block are raised as `NativeCallError`."""
    address = urlsplit(url)
    if address.scheme == "https":
        channel = grpc.secure_channel(address.netloc, grpc.ssl_channel_credentials())
    else:
        channel = grpc.insecure_channel(address.netloc)
    try:
        yield BlockingNativeClient(channel)
    except grpc.RpcError as error:
        raise NativeCallError(f"{error.code().name}: {error.details()}") from error
    finally:
        channel.close()


def _auth_metadata(bearer: str) -> tuple[tuple[str, str]]:
    return (("authorization", f"Bearer {bearer}"),)

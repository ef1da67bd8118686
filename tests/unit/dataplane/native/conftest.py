"""Runs the native API's tests against two gRPC servers, which must behave the same."""

from __future__ import annotations

import pytest

from tests.support.grpc_servers import ServeGrpc, serve_with_anvil, serve_with_grpcio


@pytest.fixture(params=["anvil", pytest.param("grpcio", marks=pytest.mark.slow)])
def serve_grpc(request: pytest.FixtureRequest) -> ServeGrpc:
    return serve_with_anvil if request.param == "anvil" else serve_with_grpcio

"""Queries the API of the local Kubernetes cluster over HTTPS, using the pod's service account.

See https://kubernetes.io/docs/tasks/run-application/access-api-from-pod/.
"""

from __future__ import annotations

import asyncio
import json
import ssl
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, Final

import aiohttp

SERVICE_ACCOUNT: Final = Path("/var/run/secrets/kubernetes.io/serviceaccount")
TIMEOUT_SECONDS: Final = 10.0
MAX_RESPONSE_BYTES: Final = 8 << 20
"""The maximum size of a response. An EndpointSlice has up to 1000 endpoints of about 500 bytes each."""
MAX_REASON_BYTES: Final = 500


class KubernetesApiError(Exception):
    """A Kubernetes API request failed. The message explains the problem to the operator."""

    def __init__(self, message: str, status: int = 0) -> None:
        super().__init__(message)
        self.status = status
        """The HTTP status, or 0 if there was no response."""


class KubernetesApi:
    """A Kubernetes API client for the pod's namespace."""

    def __init__(self, environment: Mapping[str, str], account: Path = SERVICE_ACCOUNT) -> None:
        self._environment = environment
        self._account = account

    @property
    def namespace(self) -> str:
        return self._read("namespace")

    @asynccontextmanager
    async def connected(self) -> AsyncIterator[None]:
        """Apply one `TIMEOUT_SECONDS` deadline to the enclosed `get` calls and convert their errors to
        `KubernetesApiError`.
        """
        try:
            async with asyncio.timeout(TIMEOUT_SECONDS):
                yield
        except TimeoutError:
            raise KubernetesApiError(f"the Kubernetes API did not answer within {TIMEOUT_SECONDS:g} s") from None
        except (OSError, ValueError, RecursionError, aiohttp.ClientError) as error:
            raise KubernetesApiError(f"the Kubernetes API is unreachable: {error}") from error

    def url(self, group: str, thing: str) -> str:
        """Return the URL of a collection such as `endpointslices`, or of an object such as `statefulsets/anvil`."""
        host, port = (self._environment.get(f"KUBERNETES_SERVICE_{part}", "") for part in ("HOST", "PORT"))
        if not host:
            raise KubernetesApiError("KUBERNETES_SERVICE_HOST is not set: this process does not run in a pod")
        url_host, root = f"[{host}]" if ":" in host else host, "apis" if "/" in group else "api"
        return f"https://{url_host}:{port or 443}/{root}/{group}/namespaces/{self.namespace}/{thing}"

    def session(self) -> aiohttp.ClientSession:
        # Read the token for every request, because Kubernetes rotates it.
        headers = {"Authorization": f"Bearer {self._read('token')}", "Accept": "application/json"}
        connector = aiohttp.TCPConnector(ssl=ssl.create_default_context(cafile=self._account / "ca.crt"))
        return aiohttp.ClientSession(connector=connector, headers=headers)

    def fetch(self, group: str, thing: str) -> Any:
        """Do `get` in a thread that has no event loop. Raises only `KubernetesApiError`."""

        async def read() -> Any:
            async with self.connected():
                return await self.get(group, thing)

        return asyncio.run(read())

    async def get(self, group: str, thing: str, query: Mapping[str, str] | None = None) -> Any:
        url, namespace = self.url(group, thing), self.namespace
        async with self.session() as session, session.get(url, params=query, allow_redirects=False) as response:
            if response.status == 403:
                kind, _, name = thing.partition("/")
                raise KubernetesApiError(
                    f"the pod's service account has no permission to {'get' if name else 'list'} {kind} in the "
                    f"namespace {namespace!r}: bind a role with it (deploy/helm/anvil/templates/account.yaml has one)",
                    response.status,
                )
            if response.status != 200:
                message = (await response.content.read(MAX_REASON_BYTES)).decode(errors="replace")
                raise KubernetesApiError(
                    f"the Kubernetes API answered {response.status} for {response.url}: {message}", response.status
                )
            body = bytearray()
            async for chunk in response.content.iter_any():
                body += chunk
                if len(body) > MAX_RESPONSE_BYTES:
                    raise KubernetesApiError(f"the answer from {url} exceeds {MAX_RESPONSE_BYTES:,} bytes")
        return json.loads(body)

    def _read(self, name: str) -> str:
        return (self._account / name).read_text().strip()

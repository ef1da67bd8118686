"""Runs a script in a node's pod, for the Helm chart's Jobs. Only those pods can reach a self-managed database."""

from __future__ import annotations

import asyncio
import json
import os
import sys
import time
from argparse import ArgumentParser
from typing import TYPE_CHECKING, Any

from django.core.management.base import CommandError

from control.management.command import AnvilCommand

if TYPE_CHECKING:
    from gossip.discovery.kubernetes_api import KubernetesApi

_POLL_SECONDS = 2.0
_STDIN, _STDOUT, _STDERR, _STATUS = range(4)
"""The channels of Kubernetes' streaming protocol. Each message begins with its channel."""
_MESSAGE_BYTES = 16 << 10


class Command(AnvilCommand):
    help = (
        "Wait until the last pod of a StatefulSet is updated and ready, and run the shell script from standard input "
        "in it. Exit 1 if a command of the script fails. The Helm chart's Jobs run this command."
    )

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("stateful_set", metavar="STATEFULSET", help="its name")

    def handle(self, *_: Any, **given: Any) -> None:
        import aiohttp

        from gossip.discovery.kubernetes_api import KubernetesApi, KubernetesApiError

        api, script = KubernetesApi(os.environ), sys.stdin.buffer.read()
        try:
            while not (pod := _ready_pod(api, given["stateful_set"])):
                time.sleep(_POLL_SECONDS)
            status = asyncio.run(_run(api, pod, script))
        except (KubernetesApiError, aiohttp.ClientError, OSError) as error:
            raise CommandError(f"The script cannot be run: {error}") from error
        if status.get("status") != "Success":
            reason = status.get("message", "the connection was lost")
            if status.get("reason") == "NonZeroExitCode":
                reason = "see the output above"
            raise CommandError(f"The script has failed in {pod}: {reason}")


def _ready_pod(api: KubernetesApi, name: str) -> str:
    """Return the last pod, or "". An update begins with it, so it is not restarted while the script runs."""
    from control.services.topology.stateful_sets import read_stateful_set
    from gossip.discovery.kubernetes_api import KubernetesApiError

    try:
        if not (found := read_stateful_set(api, name)).pods:
            raise CommandError(f"The StatefulSet {name} has no pods. Raise its number of replicas.")
        pod = api.fetch("v1", f"pods/{found.pods[-1]}")
    except KubernetesApiError as error:
        if error.status == 404:
            return ""
        raise
    metadata, conditions = pod["metadata"], pod["status"].get("conditions", ())
    is_current = (
        metadata["labels"]["controller-revision-hash"] == found.revision and "deletionTimestamp" not in metadata
    )
    is_ready = any((each["type"], each["status"]) == ("Ready", "True") for each in conditions)
    return found.pods[-1] if is_current and is_ready else ""


async def _run(api: KubernetesApi, pod: str, script: bytes) -> Any:
    """Return the Status that Kubernetes reports. This version of the protocol cannot close standard input."""
    command = ("sh", "-ec", f'script=$(head -c {len(script)}); eval "$script" < /dev/null')
    query = [("container", "anvil"), *((name, "true") for name in ("stdin", "stdout", "stderr"))]
    query += [("command", word) for word in command]
    url, outputs, status = api.url("v1", f"pods/{pod}/exec"), {_STDOUT: sys.stdout, _STDERR: sys.stderr}, b""
    async with (
        api.session() as session,
        session.ws_connect(url, params=query, protocols=["v4.channel.k8s.io"], headers={"Accept": "*/*"}) as ws,
    ):
        for start in range(0, len(script), _MESSAGE_BYTES):
            await ws.send_bytes(bytes([_STDIN]) + script[start : start + _MESSAGE_BYTES])
        async for message in ws:
            if not isinstance(data := message.data, bytes) or not data:
                continue
            if data[0] == _STATUS:
                status += data[1:]
            elif output := outputs.get(data[0]):
                output.buffer.write(data[1:])
                output.buffer.flush()
    return json.loads(status or b"{}")

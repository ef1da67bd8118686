"""A release of the chart in a namespace of its own, and what an operator does with it."""

from __future__ import annotations

import json
import socket
import subprocess
from pathlib import Path
from typing import Any

from tests.containers.client import Client
from tests.containers.sandbox import ROOT, Sandbox
from tests.support.waiting import wait_until

CHART = ROOT / "deploy" / "helm" / "anvil"
WAIT_SECONDS = 600


class Release:
    def __init__(self, sandbox: Sandbox, namespace: str) -> None:
        self.sandbox = sandbox
        self._namespace = f"--namespace={namespace}"
        sandbox.run("kubectl", "create", "namespace", namespace)
        sandbox.run("kubectl", "label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")

    def attempt(self, program: str, *words: object, text: str = "") -> subprocess.CompletedProcess[str]:
        return self.sandbox.attempt(program, self._namespace, *words, text=text)

    def kubectl(self, *words: object, text: str = "") -> str:
        return self.sandbox.run("kubectl", self._namespace, *words, text=text)

    def get(self, *words: str) -> Any:
        return json.loads(self.kubectl("get", *words, "--output=json"))

    def anvil(self, *words: str, pod: int = 0) -> subprocess.CompletedProcess[str]:
        return self.attempt("kubectl", "exec", f"anvil-{pod}", "--", "anvil", *words)

    def try_helm(
        self, action: str, *flags: str, chart: Path = CHART, **values: Any
    ) -> subprocess.CompletedProcess[str]:
        waiting = ["--wait", f"--timeout={WAIT_SECONDS}s", "--values=-"]
        return self.attempt("helm", action, "anvil", chart, *waiting, *flags, text=json.dumps(values))

    def helm(self, action: str, *flags: str, chart: Path = CHART, **values: Any) -> str:
        done = self.try_helm(action, *flags, chart=chart, **values)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def change(self, **values: Any) -> None:
        self.helm("upgrade", "--reuse-values", **values)

    def uninstall(self) -> None:
        self.attempt("helm", "uninstall", "anvil")
        self.wait(lambda: not self.pods(), "all pods have ended")

    def wait(self, condition: Any, what: str) -> Any:
        return wait_until(condition, what, WAIT_SECONDS, 2)

    def pods(self) -> dict[str, Any]:
        return {pod["metadata"]["name"]: pod for pod in self.get("pods", "--selector=app=anvil")["items"]}

    def uids(self) -> dict[str, str]:
        return {name: pod["metadata"]["uid"] for name, pod in self.pods().items()}

    def ready_pods(self) -> set[str]:
        def is_ready(pod: Any) -> bool:
            conditions = {each["type"]: each["status"] for each in pod["status"].get("conditions", ())}
            return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]

        return {name for name, pod in self.pods().items() if is_ready(pod)}

    def settle(self, count: int) -> Any:
        """Wait until exactly this many pods run and the status is healthy. Return the status."""
        names, last = {f"anvil-{number}" for number in range(count)}, []
        self.wait(lambda: self.pods().keys() == names == self.ready_pods(), f"{count} pods are ready")

        def is_healthy() -> bool:
            last[:] = [self.anvil("cluster", "status", "--format=json")]
            return last[0].returncode == 0

        try:
            wait_until(is_healthy, "the status is healthy", WAIT_SECONDS, 5)
        except AssertionError as error:
            error.add_note(last[0].stdout + last[0].stderr)
            raise
        return json.loads(last[0].stdout)

    def service_url(self) -> str:
        """Wait until the Service accepts connections: kube-proxy routes to a pod only a moment after it is ready."""
        address = self.get("service", "anvil")["spec"]["clusterIP"]

        def accepts_connections() -> bool:
            with self.sandbox.network(), socket.socket() as connection:
                connection.settimeout(5)
                return connection.connect_ex((address, 50051)) == 0

        self.wait(accepts_connections, "the Service accepts connections")
        return f"http://{address}:50051"

    def root_keys(self) -> list[str]:
        return self.kubectl("exec", "anvil-0", "--", "printenv", "ROOT_USER", "ROOT_PASSWORD").split()

    def client(self) -> Client:
        return Client(self.sandbox, self.service_url(), *self.root_keys())

    def evict(self, pod: str) -> bool:
        """Ask for an eviction as `kubectl drain` does, and return whether the disruption budget allows it."""
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        path = f"/api/v1/namespaces/{self._namespace.partition('=')[2]}/pods/{pod}/eviction"
        done = self.attempt("kubectl", "create", f"--raw={path}", "--filename=-", text=json.dumps(eviction))
        assert done.returncode == 0 or "disruption budget" in done.stderr, done.stderr
        return done.returncode == 0

    def lose_volume(self, pod: str, volume: str = "data") -> None:
        self.kubectl("delete", "pvc", f"{volume}-{pod}", "--wait=false")
        self.kubectl("delete", "pod", pod)

    def log(self, pod: str) -> str:
        return self.attempt("kubectl", "logs", pod).stdout

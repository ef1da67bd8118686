"""Test processes never receive the same ports, even if a cluster test asks from within its network namespace."""

from __future__ import annotations

import subprocess
import sys
from contextlib import closing

import pytest

from tests.support.cluster.namespace import Namespace
from tests.support.cluster.network import why_not_isolated
from tests.support.node_process import ROOT

HOLD_A_PORT = "from tests.support.ports import free_ports; print(*free_ports(1), flush=True); open(0).read()"


def hold_a_port() -> subprocess.Popen[bytes]:
    command = [sys.executable, "-c", HOLD_A_PORT]
    return subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE)


def test_processes_in_different_namespaces_receive_different_ports() -> None:
    if reason := why_not_isolated():
        pytest.skip(reason)
    with closing(Namespace()) as one, closing(Namespace()) as other:
        with one.entered():
            first = hold_a_port()
        with other.entered():
            second = hold_a_port()
        with first, second:
            assert first.stdout is not None and second.stdout is not None
            assert int(first.stdout.readline()) != int(second.stdout.readline())

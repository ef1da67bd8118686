"""The supervisor's duties as PID 1 of a container."""

from __future__ import annotations

from unittest.mock import patch

from anvil_site.configuration.option_sources import load_options
from anvil_site.roles.supervisor import Supervisor


def test_reaping_without_children_does_not_fail() -> None:
    with patch("socket.socketpair", return_value=(None, None)), patch("selectors.DefaultSelector"):
        supervisor = Supervisor(load_options({}))
    with patch("os.getpid", return_value=1), patch("os.waitid", side_effect=ChildProcessError) as waitid:
        supervisor._reap_orphans()
    waitid.assert_called_once()

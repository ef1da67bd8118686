"""Shows the progress of a server key rotation."""

from __future__ import annotations

import sys
from typing import Any

from control.management.output import EXIT_FAILURE, ControlCommand


class Command(ControlCommand):
    help = (
        "Show how far this region has rewrapped its keys and secrets with the current server key. Exit 1 while the "
        "nodes must keep their previous keys."
    )

    def run(self, **_: Any) -> None:
        from anvil_durability.server_keys.rewrap_state import RewrapPhase, read_rewrap_state
        from anvil_durability.server_keys.status import advice, status_fields

        state = read_rewrap_state()
        self.show(status_fields(state))
        self.stderr.write("\n".join(advice(state)))
        if state.phase not in (RewrapPhase.IDLE, RewrapPhase.COMPLETE):
            sys.exit(EXIT_FAILURE)

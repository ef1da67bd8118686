"""Lists the join tokens of a cluster that manages its own database."""

from __future__ import annotations

from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "List the join tokens with their ID and state: valid, used or expired. The secrets are not stored."

    def run(self, **options: Any) -> None:
        from control.services.topology.cluster_members import own_tokens

        rows = [
            {
                "id": str(token),
                "state": token.state,
                "expires_at": token.expires_at,
                "used_by": token.used_by.name if token.used_by else None,
                "region": token.region or None,
            }
            for token in own_tokens().select_related("used_by").order_by("expires_at", "digest")
        ]
        self.list(rows, columns=("id", "state", "expires_at", "used_by", "region"))

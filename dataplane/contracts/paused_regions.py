"""The refusal of every channel to another region while this one is a paused copy. See `control.services.copy_pause`."""

from __future__ import annotations

from typing import Final

RESUME_COMMAND: Final = "anvil admin regions resume"
PAUSED: Final = (
    "This region was started from a copy, so it does not call the original's other regions. If it replaces the "
    f"original, an operator can run `{RESUME_COMMAND}`."
)

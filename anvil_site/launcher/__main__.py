"""Runs the `anvil` command as `python -m anvil_store`, for use when the script is not on the path."""

from __future__ import annotations

from anvil_store import main

if __name__ == "__main__":
    main()

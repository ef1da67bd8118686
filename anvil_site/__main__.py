"""Runs the `anvil` command as `python -m anvil_site`, for use when the script is not on the path."""

from __future__ import annotations

from anvil_site.cli import main

if __name__ == "__main__":
    main()

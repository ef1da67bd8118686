"""The entry point of the database agent."""

from __future__ import annotations

from anvil_durability.cluster.database.agent import main

if __name__ == "__main__":
    main()

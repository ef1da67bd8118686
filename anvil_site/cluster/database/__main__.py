"""The entry point of the database agent."""

from anvil_site.cluster.database.agent import main

if __name__ == "__main__":
    main()

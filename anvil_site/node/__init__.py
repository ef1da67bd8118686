"""The components that the processes in `anvil_site.roles` assemble into a node."""

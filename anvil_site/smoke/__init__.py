"""The `anvil smoke` command, with which an operator verifies a deployment before users depend on it."""

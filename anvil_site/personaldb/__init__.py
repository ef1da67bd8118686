"""`anvil personaldb`: the commands and their HTTP transport. The sync engine is `anvil.personaldb.engine`."""

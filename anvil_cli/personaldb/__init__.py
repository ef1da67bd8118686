"""The `anvil personaldb` commands. The sync engine is `anvil.personaldb.engine`."""

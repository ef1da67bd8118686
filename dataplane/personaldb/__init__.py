"""The node's side of PersonalDB. The formats that it shares with devices are in `anvil.personaldb.format`."""

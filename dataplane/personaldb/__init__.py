"""The server side of PersonalDB, which synchronizes a SQLite file between devices.

A group is one shared database, stored as a log of signed entries whose last entry is the head. The formats that the
server shares with devices are in `anvil.personaldb.format`.
"""

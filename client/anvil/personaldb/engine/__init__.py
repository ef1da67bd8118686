"""The sync engine behind `anvil personaldb` and `anvil.client.PersonalDB`.

Devices share a SQLite database through a group, which is a log of signed entries (schemas, changesets and snapshots) on
the server. A program writes its own SQLite file, the live file, without knowing about the engine. Beside `notes.db`
lies `notes.db-anvil`, the base copy, which holds the last agreed state. The engine sends the difference between the
two. It opens both with apsw only, because two copies of SQLite in one process release each other's POSIX locks.
"""

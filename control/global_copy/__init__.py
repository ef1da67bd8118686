"""Keeps a copy of the global database in each regional one, from which a region serves while it is cut off.

The copy's tables have the names of the originals, so the same queries work on a connection to either database, also
behind a pooler. Triggers on the originals queue the key of each changed row for every copy, and a round of `transfer`
moves the current rows. The triggers are installed with the first copy, so a single region does not pay for them.

PostgreSQL's own replication is not used. A physical standby would also copy the first region's object metadata. Logical
replication needs `wal_level = logical` and a slot that survives failovers, and the source would have to be reachable
from the regional server rather than from the nodes.

The copy never goes back in time, because a request uses what it has read from the global database only once the copy
has that too (`GlobalLink.secure_reads`).
"""

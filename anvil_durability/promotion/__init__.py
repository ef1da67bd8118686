"""Makes a region's copy the global database, and merges the former one when it returns.

A promotion loads the copy into an empty database, and records a hash of each row as it was then. The former database
may take changes until it hears of that. It is then fenced, and compared with those hashes and with the new database.
What it has revoked is revoked, what objects need is taken over, and everything else is only listed in the audit trail.
The copy of a third region that had heard more than the promoted one is merged in the same way.
"""

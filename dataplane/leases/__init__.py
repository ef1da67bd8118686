"""Leases, which give a process a responsibility for a limited time, independent of the kind of work."""

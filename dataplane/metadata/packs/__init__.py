"""The rows that track packs, and the versions that wait to be packed.

Bodies wait in their rows. Staging tables could be truncated instead of vacuumed, but would change every write and
lookup, and TRUNCATE ignores the snapshots of backups and standbys. Each packed body belongs to one version, and a copy
gets its own, so deletes never contend for a reference count.
"""

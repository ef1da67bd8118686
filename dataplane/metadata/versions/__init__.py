"""Writes, updates and deletes the rows of object versions.

Triggers on `object_version` do what no writer may forget. Each is in the `triggers.sql` of the named folder:

- `pack_insert`, `pack_update` and `pack_delete` (metadata/packs) fire for versions of more than 1 KiB. They queue
  bodies in `staged_version`, and record the gaps in `pack_garbage` and the savings in `compression_change`.
- `class_insert` and `class_update` (metadata/tiers) fire at the commit, for versions that have or had a class other
  than STANDARD. They write PlaceBlob tasks, `staged_version`, and `blob_user`, which leads from a blob to its versions.
- `class_count_insert`, `class_count_update` and `class_count_delete` (metadata/usage) fire for the same versions. They
  record the bytes of each class in `class_change`.
- `transition_insert` and `transition_update` (metadata/tiers) queue a ReportMove task if the class is that of a tier.
- `closed_key` (metadata/buckets) refuses a version under a named key that is being deleted.
- `closed_tenant_insert` and `closed_tenant_update` (metadata/buckets) refuse a new or longer object lock in a bucket
  whose tenant is being purged.
- `standby` (metadata/standby/functions.sql) exists once the region has had a standby. It queues each change of a bucket
  that has one, and refuses it unless the region serves that bucket.
- `warehouse_update` and `warehouse_delete` (tables) fire when a version gives up its blobs in a bucket with Iceberg
  namespaces, except by packing. They keep the blobs for the metadata snapshots, even on full drives.
"""

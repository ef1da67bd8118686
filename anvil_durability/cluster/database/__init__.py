"""The database of a self-managed cluster: the embedded PostgreSQL under Patroni and etcd."""

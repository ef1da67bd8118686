"""The control plane, which manages identities, permissions, bucket locations and nodes.

Its models are stored in the `default` database, never in `regional`. It depends on Django and `dataplane`, but not on
`s3gateway` or on `anvil_site`, which combines the two.
"""

"""The data formats that devices and nodes share: entries, schemas, changesets and values.

`entries` and `row_names` must not import apsw, because a node without the `personaldb` extra imports them.
"""

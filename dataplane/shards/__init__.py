"""The shard file format, the files of a store, and quorum writes and reads of blobs.

A blob (the content of an object or part) is split into segments, and each segment is erasure coded into fragments, any
k of which restore it. A shard is a file with one fragment of each segment, kept in a store (a data directory).
"""

"""The shard file format, the files of a store, and quorum writes and reads of blobs."""

"""The storage engine's protocol-independent interface for puts, reads, copies, deletes and multipart uploads."""

"""The native API, gRPC `anvil.v1.*`: servicers, interceptors and the translation of errors.

It is unrelated to native code, the optional C modules that `native_coder`, `native_publish` and `native_read` load.
Both keep the word because users know it: from the manual's name for this API, and from `NATIVE_READS`.
"""

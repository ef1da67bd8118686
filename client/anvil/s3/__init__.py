"""Signed HTTP requests to an S3 endpoint, with the credentials, proxies and retries that aws-cli would use.

PersonalDB and the server's commands share this package, and the server's distribution bundles a copy. It is internal
and may change in any release.
"""

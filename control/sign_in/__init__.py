"""Signing in to the console: passwords, access keys, a second factor, OpenID Connect and LDAP."""

"""PersonalDB: SQLite files that several devices share. Programs use it through `anvil.client.PersonalDB`.

The modules in this package are internal and may change in any release. The server's distribution bundles a copy.
"""

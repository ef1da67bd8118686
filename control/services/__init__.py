"""The services that perform all control plane writes, one module per resource.

Each service writes its change, audit entry and cache invalidation notices in one transaction of the global database.
The console, the REST API, the commands and the data plane's directory all use these services.
"""

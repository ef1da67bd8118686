"""The steps of a tenant's purge in the regional database. `control.services.tenancy` orders them."""

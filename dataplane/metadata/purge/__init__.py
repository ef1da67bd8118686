"""What the purge of a tenant does in the regional database. `control.services.tenancy` orders the steps."""

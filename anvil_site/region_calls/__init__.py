"""Runs a console page, a REST request or a command in the region whose database it needs."""

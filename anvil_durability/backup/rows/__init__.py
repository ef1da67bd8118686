"""Saves the rows of both databases in a backup's table files, and reads and restores them."""

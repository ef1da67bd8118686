"""Stores vectors in the regional database, and runs nearest-neighbour queries on them."""

"""Runs clusters of real nodes on simulated hosts with a shared PostgreSQL, and injects faults into them."""

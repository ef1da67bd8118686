"""Background jobs, one per module.

Each is an idempotent reconciler that moves the current state toward the desired state.
"""

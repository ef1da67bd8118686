"""Looks up object versions, and converts between their rows and the engine's records. Nothing here writes."""

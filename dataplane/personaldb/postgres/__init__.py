"""Stores PersonalDB groups, their entries and the signing keys in the regional database."""

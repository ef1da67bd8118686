"""Erasure coding: profile selection, stripe layout and the codec."""

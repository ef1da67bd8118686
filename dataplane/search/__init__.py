"""Searches buckets, and returns pages of the matching objects that the caller may read.

A bucket's text index has one document per indexed object, and each build of the index is a numbered generation.
"""

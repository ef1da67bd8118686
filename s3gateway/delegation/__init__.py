"""Reads and writes that the node makes on somebody's behalf, taken through the steps of S3 requests."""

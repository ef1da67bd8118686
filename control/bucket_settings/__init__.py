"""Maps bucket configuration documents to form fields and back.

Interpreting and validating the documents is left to the S3 API.
"""

"""Authenticates requests by their AWS signatures in headers, query strings, upload forms and body chunks."""

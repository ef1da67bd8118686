"""The schema of the regional database and the SQL of the request path."""

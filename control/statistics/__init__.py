"""Current and historical request and capacity statistics for the console, the REST API and the commands."""

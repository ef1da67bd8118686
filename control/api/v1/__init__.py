"""Version 1 of the REST API. Each module contains the serializers and views of one resource."""

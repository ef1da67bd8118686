"""The files in TLS_DIRECTORY: the certificate that the node serves, and the authorities that it trusts."""

"""The building blocks of searches and indexes: filters, index definitions and text analysis."""

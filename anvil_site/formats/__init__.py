"""The console's date formats. Django loads `<language>/formats.py` from this package."""

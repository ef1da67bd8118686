"""Undoes the effects of a database clock that was ahead and has been corrected."""

"""The rows that track packs, and the versions that wait to be packed."""

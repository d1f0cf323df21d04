"""Installs from a bundle instead of package sources, in any operation."""

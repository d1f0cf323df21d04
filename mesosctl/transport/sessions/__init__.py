"""Runs commands as root on a connection that has logged in."""

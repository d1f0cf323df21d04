"""Drives the system's `ssh`, for the logins that Paramiko cannot make. Start at `client`."""

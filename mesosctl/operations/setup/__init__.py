"""Installs, configures, starts and stops what the inventory describes, and removes it again."""

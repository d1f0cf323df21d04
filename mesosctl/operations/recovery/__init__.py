"""Brings a cluster back after it has lost its data, its quorum or its secrets."""

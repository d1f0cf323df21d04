"""Commands that describe, check and set up a cluster."""

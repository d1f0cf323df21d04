"""Finds out whether a cluster's services are healthy. `status` puts the other modules' results together."""

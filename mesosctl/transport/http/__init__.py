"""Sends HTTP requests to the cluster's services, directly or through an SSH tunnel."""

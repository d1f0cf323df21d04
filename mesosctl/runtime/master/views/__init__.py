"""Builds the responses of the master's read-only HTTP endpoints, such as `/state`, `/tasks` and `/roles`.

A "view" is the plain data that is encoded as JSON for one of the master's records. These endpoints are older than
Mesos' v1 operator API, and have a format of their own.
"""

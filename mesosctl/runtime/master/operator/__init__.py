"""The Mesos master's operator API (`POST /api/v1`), through which people and tools inspect and manage the cluster.

`api.py` passes each call to the function that answers it. These functions are in the other modules, by subject.
`older.py` serves the endpoints that predate the API, such as `/quota`.
"""

"""Marathon, the Mesos framework that keeps long-running apps running and starts scheduled jobs.

`core/` makes the decisions and does no I/O, `api/` is the REST API, and `store/` keeps the state. `program` connects
these parts. README.md follows an app through all of them.
"""

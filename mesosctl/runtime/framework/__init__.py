"""A library for writing Mesos schedulers and executors in Python.

It uses the v1 HTTP APIs, so it works with this project's implementation of Mesos and with Apache Mesos 1.x.
`scheduler.Scheduler` and `executor.Executor` are the asynchronous clients. `README.md` shows how to use them,
`example` is a small framework, and `errors` has the exceptions. The other modules are parts of the scheduler:
`connection` speaks HTTP, while `session`, `reconciliation` and `backoff` hold the scheduler's logic and do no I/O.

Every module and name here is public API, so modules are never merged or renamed. This file imports none of them, so
that an executor starts without loading the scheduler's HTTP library.
"""

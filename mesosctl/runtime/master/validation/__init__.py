"""The master's validation of what schedulers and operators send: calls, frameworks, tasks, offers and operations.

A `validate_…` function returns a message that describes the first problem, or None if its input is valid. The messages
use the wording of Apache Mesos. A `check_…` function raises `Refusal` instead, which becomes an HTTP error.
"""

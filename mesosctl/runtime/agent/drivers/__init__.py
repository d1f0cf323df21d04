"""The agent's support for executors that use the executor driver of libmesos instead of the HTTP API.

Examples are Thermos and the executors of Storm, Hadoop and Spark's fine-grained mode. They exchange protobuf messages
with the agent over libprocess, the older transport of Mesos. `receiver` translates their messages into calls of the
executor API, and `stream` translates the API's events into messages.
"""

"""The command-line flags of mesos-master, mesos-agent and marathon.

Their names, environment variables, syntax and defaults are those of Apache Mesos and the original Marathon. `kinds`
defines the types of values, and `base` how flags are declared and parsed. `master`, `agent` and `marathon` declare the
flags of each program, and `mesos` those that master and agent share.
"""

"""The clients through which mesosctl's commands talk to a cluster's Marathon, Mesos masters, agents and ZooKeeper.

They send the requests, supply the credentials, and return the responses as structs. Begin with `apis.py`, which creates
the HTTP clients of a cluster.
"""

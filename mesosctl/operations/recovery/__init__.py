"""The operations behind `mesosctl restore` and `mesosctl recover`.

They bring a cluster back after it has lost its data, its ZooKeeper quorum, or the control machine's copy of its
certificates and passwords.
"""

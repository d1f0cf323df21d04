"""Code that both halves of mesosctl use.

These are the toolkit, which configures hosts over SSH, and the runtime, which is the Mesos and Marathon that it
installs. This package is installed on the hosts along with the runtime, and imports neither of the two.
"""

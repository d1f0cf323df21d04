"""The programs that a cluster runs: a Mesos master, agents, executors, Marathon, the ingress and the DNS service.

The rest of mesosctl, called the toolkit, installs these programs on hosts over SSH. Nothing here imports the toolkit,
and the toolkit imports nothing from here. What both need is in `mesosctl.shared`.
"""

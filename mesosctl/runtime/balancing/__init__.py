"""Code that is shared by the two services that balance traffic over Marathon's tasks with HAProxy.

These are the ingress (`runtime/ingress`), which serves apps by host name and port, and service discovery
(`runtime/names`), which serves DNS names and virtual IPs. Both poll Marathon for the current tasks (`follower`), assign
the tasks to the server slots of a backend (`backends`, `slots`), and control an HAProxy process (`haproxy`).
"""

"""The client for apps, pods, jobs and secrets. It works through Marathon's API, and takes no lock on the hosts.

`definitions/` reads the users' files, `inspection/` reads what runs, and `operations/` changes it. The operations on
hosts may import this package, but it never imports them.
"""

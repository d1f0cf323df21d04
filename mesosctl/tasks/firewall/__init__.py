"""Who can reach the cluster's ports.

`rules` derives a host's rules from `tasks/ports.py`. `opening` adds them before the services start, and `closing`
removes obsolete ones at the end of a run. `exposure` and `open_cluster` warn about ports that are open to too many.
"""

"""Manages the rules for the cluster's ports in the hosts' firewalls, firewalld and ufw.

`rules` derives a host's rules from the ports in `tasks/ports.py`. `opening` adds them before the services start, and
`closing` removes obsolete ones at the end of a run. `exposure` and `open_cluster` warn about ports that too many
machines can reach.

`task_port_policy` and `task_port_filter` keep the ports of tasks private, with or without such a firewall. `members`
changes single addresses in both kinds of rules, and `site_services` finds the site's services that they would harm.
"""

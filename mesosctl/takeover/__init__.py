"""`mesosctl init --from`: reads a cluster that was set up by hand, and writes an inventory for it.

`first_contact` connects to the hosts, and `survey` reads the services and configuration files of each. `cluster`
combines those into a `Draft` of the inventory, with the help of `mesos`, `zookeeper` and `proxy`. `inventory` turns the
draft into YAML. Nothing is changed on the hosts.
"""

"""Code that is needed only for clusters that earlier releases of mesosctl have set up.

Each module can be deleted once upgrades from the releases that it serves are no longer supported. Two more such modules
belong to other layers: `operations/upgrade/new_fields.py` and `runtime/agent/stranded_data.py`.
"""

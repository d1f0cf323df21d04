"""Code that only clusters of earlier releases need. Each module can go when upgrades from its releases end.

Two more such modules belong to other layers: `operations/upgrade/new_fields.py` and `runtime/agent/stranded_data.py`.
"""

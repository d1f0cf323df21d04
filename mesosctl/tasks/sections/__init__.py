"""The sections of the inventory that configure a single component, such as `ingress` and `monitoring`.

Each module declares one section's keys as the fields of a class. The modules are here, and not in their components'
folders, so that an inventory can be validated without importing any component.
"""

"""The sections of the inventory that belong to a component, and the settings that they are read into.

They are not in their components' folders, so that an inventory is validated without importing any component.
"""

"""Definitions of apps, pods, groups and jobs as users write them: in files, and as changes on the command line."""

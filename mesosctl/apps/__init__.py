"""A client for apps on Marathon: its REST API, definitions and their changes, deployments, logs, and drains.

Works with the Marathon that mesosctl ships and with any other from 1.5 on. Nothing here prints.
"""

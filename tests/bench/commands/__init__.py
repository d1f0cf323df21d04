"""What each command and each route of the web UIs costs, at a usual size and at ten times that.

`rows.py` lists what is measured, `sites.py` sets up what it runs against, and `report.py` prints the results.
`lab.py` adds the commands that need hosts.
"""

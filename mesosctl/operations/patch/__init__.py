"""`mesosctl patch` and `reboot`: install OS updates and reboot hosts, a few at a time, while apps keep running.

A host's "turn" consists of its updates and its reboot. `needs` asks each host what it needs. `planning` decides the
order of the turns and what apps will notice, and `batches` which agents take their turns together. `turn` carries out
one batch, and `operation` ties it all together. Progress is recorded on the hosts, so any control machine can continue
an interrupted run.
"""

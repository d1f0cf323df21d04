"""The Mesos agent, `mesos-agent`. It starts executors, which run the tasks, and reports on them to the master.

`README.md` in this folder says where to begin reading.
"""

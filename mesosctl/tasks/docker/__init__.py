"""Docker on the agents: the guide's chapter "Add docker.repo for yum", and the engine that "Slave on Docker" needs.

Begin with `repository`, which says where the packages come from, and `engine`, which installs and configures them.
`restart` restarts a running engine, and `live_restore` lets containers survive any restart.
The chapter "Docker Proxy" is in `tasks/proxy`.
"""

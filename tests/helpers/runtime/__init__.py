"""A master, an agent and Marathon without I/O, and fakes of the servers that they talk to."""

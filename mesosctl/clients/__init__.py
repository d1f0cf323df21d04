"""Clients of Marathon, the master, the agents and ZooKeeper: requests and logins."""

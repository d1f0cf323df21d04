"""Works out where and how to connect to a host, from the inventory and the operator's OpenSSH configuration."""

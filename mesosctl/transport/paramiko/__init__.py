"""The built-in SSH client, made of Fabric and Paramiko. Start at `client`."""

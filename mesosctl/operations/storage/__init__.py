"""The data in persistent volumes: export, import, moves between hosts, and the trash."""

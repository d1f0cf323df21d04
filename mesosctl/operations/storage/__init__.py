"""Operations on the data in apps' persistent volumes: export, import, moves between hosts, and the trash.

The *trash* is where an agent of the bundled runtime keeps the data of deleted or overwritten volumes, until it expires
or the disk needs the space. To *fill* a volume is to replace its contents.
"""

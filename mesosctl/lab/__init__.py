"""Labs: groups of throw-away hosts on this machine, for trying out and testing mesosctl.

Each host is a Docker container with systemd, sshd, and its own address and host name. `up` creates a lab, `find` and
`labs` look labs up, `down` removes one, and `load` copies a Docker image to its hosts. A `Lab` object runs programs on
its hosts, and cuts their power or their network.

Labs need root. They also need a running Docker engine, or the programs to start one.
"""

from mesosctl.distribution.debian import Release
from mesosctl.lab.hosts import Lab, LabError, LabHost
from mesosctl.lab.image import ImageKind
from mesosctl.lab.lifecycle import down, find, list_labs, up
from mesosctl.lab.load import load
from mesosctl.lab.user_image import UserImage

__all__ = ["ImageKind", "Lab", "LabError", "LabHost", "Release", "UserImage", "down", "find", "list_labs", "load", "up"]

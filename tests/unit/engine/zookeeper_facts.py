"""The shell functions of `facts/zookeeper.sh`."""

from importlib.resources import files

FUNCTIONS = files("mesosctl.facts").joinpath("zookeeper.sh").read_text().partition("\nzk_file=")[0]

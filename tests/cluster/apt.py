"""The command that installs Debian's packages on a lab host."""

INSTALL = (
    "apt-get update -qq && DEBIAN_FRONTEND=noninteractive "
    "apt-get install -qq -o Dpkg::Options::=--force-unsafe-io --no-install-recommends"
)

"""Lists this package's tools, in the order of configuration. CONTRIBUTING.md says how to add one."""

from mesosctl.tasks.proxy.tools import git, maven, package_managers, sudo, wget

FILE_TOOLS = (wget.TOOL, maven.TOOL, git.TOOL, package_managers.TOOL, sudo.TOOL)

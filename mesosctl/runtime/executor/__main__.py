"""The entry point of mesos-executor: `python -m mesosctl.runtime.executor`."""

from mesosctl.runtime.launch import require_linux

require_linux()

from mesosctl.runtime.executor.program import main  # noqa: E402

main()

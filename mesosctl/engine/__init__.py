"""Applies resources to many hosts in parallel, and reports the results.

The engine does not know what the resources are for: `operations/workflow.py` passes it each host's resources for each
stage. They then take this way:

1. `drift_check` compares the resources of all stages with each host, using one program per host. A dry run ends here.
2. If a stage differs, `stage` decides the order of the hosts: all together, in batches, or one at a time (`rolling`).
3. `run` holds the hosts' connections, their locks (`lock`) and the report. Begin reading there.
4. `host_program` compiles one host's resources into a sh program (`resources/program.py`, with the shell functions of
   `resources/prelude.sh`), which the host runs as root (`transport`).
5. `resources/reader.py` turns the lines that the program prints into results. `cli/output/display.py` shows them as
   they arrive, and `cli/output/summary.py` shows them at the end.
"""

"""Applies resources to many hosts in parallel, and reports the results. The engine knows no component.

`operations/workflow.py` calls it with each host's resources for each stage. From there to a host's shell and back:

1. `drift_check` compares the resources of all stages with each host, with one program a host. That is a whole dry run.
2. Where something differs, `stage` decides the order of the hosts: together, in batches, or one at a time (`rolling`).
3. `run` keeps the hosts' connections, their locks (`lock`) and the report. Begin reading there.
4. `host_program` turns one host's resources into a sh program (`resources/program.py`; its functions begin in
   `resources/prelude.sh`), which the host runs as root (`transport`).
5. `resources/reader.py` turns the lines that the program prints into results. `cli/output/display.py` shows them as
   they come, and `cli/output/summary.py` at the end.
"""

"""Takes hosts to the state that the inventory declares, all of them in parallel, and reports what came of it.

The way of `mesosctl bootstrap`, from the command to the shell of a host and back:

1. `cli/setup/bootstrap.py` reads the inventory (`cli/session.py`) and passes the operation to `operations/runner.py`,
   which has it make a dry run, asks, and has it make the changes. The two runs differ only in their `Mode`.
2. `operations/gate.py` lets `tasks/safety_checks` refuse what would lose data, and `operations/workflow.py` begins
   one stage at a time. For each host, the stage's components in `tasks` say what resources it must have.
3. `look` checks the resources of all stages with one program a host. That is the whole dry run. Where something
   differs, `stage` has the hosts take the stage together, in batches, or one at a time (`rolling`).
4. `run` keeps the hosts' connections and the report. `host_program` turns a host's resources into one sh program
   (`resources/program.py`; its functions begin in `resources/prelude.sh`), which the host runs as root (`transport`).
5. `resources/reader.py` turns the lines that the program prints into results. `cli/output/display.py` shows them as
   they come, `cli/output/summary.py` at the end.

The engine names no component.
"""

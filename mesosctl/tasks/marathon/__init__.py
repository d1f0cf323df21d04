"""The guide's chapter "Marathon".

Begin with `configuration`, which writes the start script and the unit; `flags` decides the flags. `service`
starts Marathon, and `component` describes it to `status` and `doctor`. Its programs are installed with those of Mesos.
"""

"""The guide's chapter "Marathon".

Begin with `configuration`, which writes the start script with its flags, and the unit. `service` starts it, and
`component` describes it to `status` and `doctor`. Marathon's programs are installed with those of Mesos.
"""

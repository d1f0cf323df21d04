"""Operations and checks that concern the tasks and volumes on Mesos agents.

`drain` moves the tasks off an agent. `agent_changes` refuses changes to an agent that would harm its tasks, and
`workloads_at_risk` lists what is on the hosts that an operation is about to empty.
"""

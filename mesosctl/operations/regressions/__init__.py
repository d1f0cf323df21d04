"""Checks that a running cluster can still do, after its services were restarted, what it could do before.

An *ability* is one such thing, for example "the agent on a1 is registered". The *baseline* lists the abilities from
before the change. A *fault* is an ability of the baseline that is missing now. No code here knows any bad setting.

    guard.py          decides when to check during a run, and stops the run; read it first
    agents.py         does the same between the batches of restarting agents
    judge.py          waits for the baseline's abilities, and reports the faults
    expectations.py   decides which abilities can be expected yet
    observer.py       queries each host with the settings that it has at the time
    services.py       derives abilities from the hosts' answers to the script of `mesosctl status`
    launches.py       waits for offers, and starts a test task like that of `mesosctl doctor`
    user_checks.py    compares what a user gets: `urls.py` requests URLs, and `probe_app.py` deploys an app
    baseline.py       keeps the baseline on the servers until a check has passed
    messages.py       describes the faults and the change

The existing apps are checked by `operations/dependents`.
"""

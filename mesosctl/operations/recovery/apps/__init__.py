"""`restore --app`: brings back single apps of a backup through Marathon's API, and touches nothing else.

    secrets    those that are missing are set, which encrypts them with the cluster's key        (`secrets`)
    create     a missing app is applied without instances, and labelled as unfinished            (`comeback`)
    fill       an app's instances are held stopped until all their volumes have been filled      (`refill`)
    start      the missing apps are applied again, with their instances and without the label    (`comeback`)

An instance whose host is lost is held in the same step in which it gives up its volumes, and gets new ones elsewhere.

`operation` takes these steps. The label and the holds are stored by Marathon and never expire, so after an interruption
nothing starts on an unfilled volume, and a second run sees what is left to do.
"""

"""`mesosctl restore --app`: brings back single apps from a backup through Marathon's API, and touches nothing else.

`operation` takes four steps:

1. It sets the secrets that are missing, which encrypts them with the cluster's key (`secrets`).
2. It creates each missing app without instances, and with a label that marks it as unfinished (`comeback`).
3. It copies the backup's data into the apps' persistent volumes. Marathon "holds" an app's instances, which keeps them
   stopped, until all their volumes have been filled (`refill`).
4. It applies the missing apps again, with their instances and without the label (`comeback`).

An instance whose host is lost gives up its volumes and is held in a single request. It then gets new volumes elsewhere.

Marathon stores the label and the holds, and they never expire. So after an interruption nothing starts on an unfilled
volume, and a second run sees what is left to do.
"""

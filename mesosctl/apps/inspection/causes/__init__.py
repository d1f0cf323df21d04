"""Recognizes the common mistakes behind an app that does not work, and says which lines to write instead.

Marathon reports *symptoms*, such as "no health check has passed". A `Cause` is the mistake behind a symptom, such as a
hard-coded port. Each module recognizes one kind of mistake, and `finder.py` applies them during a release.

A cause only changes what is printed. It never decides that a release has failed.
"""

"""Checks that find the parts of a valid app or pod definition that would not do what their author expects.

Every setting that has no effect is reported. It is a *probable mistake* if ignoring it changes what runs, what is
served or which data is kept. Otherwise it is a warning. `marathon_model.review` runs these checks, and counts a mistake
against a change only if that change introduces it.
"""

"""Finds what a valid definition asks for and would not get.

One rule decides. Whatever has no effect is reported. It is a *probable mistake* if its loss changes what runs, what is
served or what is kept; otherwise it is a warning. `review` then holds a mistake against a change only if the change
introduces it.
"""

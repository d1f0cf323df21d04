"""Provides the software that mesosctl installs on hosts from other sources than their package repositories.

`bundled.py` packs mesosctl's own runtime. `tarball.py` downloads release tarballs once, and verifies them before every
use. `offline/` makes and reads bundles for hosts without internet access.
"""

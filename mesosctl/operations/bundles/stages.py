"""The two stages that are added to a run that installs from an offline bundle: the upload, and loading Docker images.

They are kept out of `offline.py`, so that the code that shows progress does not have to import that module.
"""

from mesosctl.tasks import Stage

PARTS = Stage("bundle", "Parts of the bundle", ())
"""The first stage of such a run, which uploads the files that each host needs."""
IMAGES = Stage("images", "Docker images of the bundle", ())
"""The last stage of such a run."""

"""The two stages that a run gains when it installs from an offline bundle.

They are apart from `offline.py`, so that showing the progress of other runs does not import that module.
"""

from __future__ import annotations

from mesosctl.tasks import Stage

PARTS = Stage("bundle", "Parts of the bundle", ())
"""The first stage of such a run."""
IMAGES = Stage("images", "Docker images of the bundle", ())
"""The last stage of such a run."""

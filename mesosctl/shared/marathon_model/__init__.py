"""Marathon's model of apps, pods and groups: reads, validates, compares and writes definitions.

The toolkit and the runtime share this package, and it imports neither. It has no clock and does no I/O. `parse_…` and
`update_…` read JSON, and raise InvalidJson if it is not a definition; `validate…` find what is wrong with a definition;
`admit` also refuses what would have no effect (`field_table`); `…_json` write what clients read.

A change of the tree is a list of `edits`. `review` gives the verdict on it, from `mistakes` and `consequences`.
Marathon calls it in a dry run, and the toolkit calls it through `preview` for a Marathon that has none.
"""

import importlib.util
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from mesosctl.shared.marathon_model.exports import *  # noqa: F403
else:

    def __getattr__(name: str) -> Any:
        """Commands that only read Marathon's `answers` start without the rest of the model."""
        if importlib.util.find_spec(f"{__name__}.{name}"):
            return importlib.import_module(f"{__name__}.{name}")
        globals()[name] = getattr(importlib.import_module(f"{__name__}.exports"), name)
        return globals()[name]

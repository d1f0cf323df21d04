"""Marathon's model of apps, pods and groups, with the code that reads, validates, compares and writes definitions.

Both mesosctl's commands (the toolkit) and its own Marathon server (in the runtime) use this package, and it imports
neither. It has no clock and does no I/O.

- `parse_…` and `update_…` read JSON, and raise InvalidJson if it does not have the form of a definition.
- `validate…` find what is wrong with a definition.
- `admit` does both, and also refuses the fields that would have no effect (see `field_table.py`).
- `…_json` produce the JSON that clients read.

A change to the tree of groups is a list of edits (`edits.py`). `review.py` judges a change without making it: it
reports likely mistakes (`mistakes/`) and what would follow (`consequences.py`). Marathon makes this review for a dry
run. If a Marathon has no dry runs, the toolkit makes the review itself, in `preview.py`.
"""

import importlib.util
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from mesosctl.shared.marathon_model.exports import *  # noqa: F403
else:

    def __getattr__(name: str) -> Any:
        """Import a submodule, or a name from `exports.py`, when it is first used.

        This lets commands that only need the subpackage `answers` start without loading the rest of the model.
        """
        if importlib.util.find_spec(f"{__name__}.{name}"):
            return importlib.import_module(f"{__name__}.{name}")
        globals()[name] = getattr(importlib.import_module(f"{__name__}.exports"), name)
        return globals()[name]

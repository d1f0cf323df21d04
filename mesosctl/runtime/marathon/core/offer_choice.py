"""Chooses among the offers of one batch, so that an app's instances spread over the agents without any constraint.

An instance goes to the agent that has the fewest instances of its app, of those whose offers fit. Only offers that
Marathon holds at the moment are compared, so no launch waits for a better one.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Sequence

from mesosctl.runtime.marathon.core.offer_matching import Match, Reason
from mesosctl.runtime.marathon.core.placement import Placement
from mesosctl.shared.marathon_model import RunSpec

_MAX_RECONSIDERED = 20
"""How many offers that `GROUP_BY` has ruled out for one instance are tried again for the next.

Without a limit, each launch might have to try every offer of a large cluster.
"""


class OfferChoice:
    """Finds the best offer of a batch for each launch. Offers are identified by their index in `agent_ids`."""

    def __init__(self, agent_ids: Sequence[str]) -> None:
        self._agent_ids = agent_ids
        self._candidates: dict[str, list[tuple[int, int]]] = {}
        """For each app id, a heap of the offers that may still fit: the agent's number of instances, and the index."""

    def find_emptier_offer(
        self, app: RunSpec, placed: Placement, agent_id: str, match: Callable[[int], Match | tuple[Reason, ...]]
    ) -> int | None:
        """Return the index of an offer that fits, and whose agent has fewer instances of the app than `agent_id` has.

        Return None if there is no such offer. `match` matches an instance of the app with the offer at an index.
        """
        counts = placed.remaining_by_agent_id
        if not counts[agent_id]:
            return None
        if app.id not in self._candidates:
            self._candidates[app.id] = sorted((counts[id], index) for index, id in enumerate(self._agent_ids))
        candidates = self._candidates[app.id]

        is_grouped = any(constraint.operator == "GROUP_BY" for constraint in app.constraints)
        reconsidered = []
        chosen = None
        while chosen is None and candidates and candidates[0][0] < counts[agent_id]:
            known_count, index = candidates[0]
            if (count := counts[self._agent_ids[index]]) != known_count:
                heapq.heapreplace(candidates, (count, index))
            elif isinstance(result := match(index), Match):
                chosen = index
            else:
                # Offers only shrink within a batch. But `GROUP_BY` may allow this one once other groups have grown.
                rejected = heapq.heappop(candidates)
                if is_grouped and result == (Reason.CONSTRAINT,):
                    reconsidered.append(rejected)

        for candidate in reconsidered[:_MAX_RECONSIDERED]:
            heapq.heappush(candidates, candidate)
        return chosen

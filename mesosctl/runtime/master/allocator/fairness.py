"""Orders roles and frameworks by dominant resource fairness, so that the Mesos allocator knows whom to serve first.

A *claim* is the record of one competitor for resources: a role or a framework. A claim is *active* while the competitor
waits for offers. A claim's *dominant share* is the largest fraction that it holds of any one resource in the cluster
(Ghodsi et al., "Dominant Resource Fairness", NSDI 2011). The share is divided by the claim's weight, and the claim with
the smallest result is served first. Among equal claims, the claim that has been granted resources less often comes
first. Remaining ties are broken by name.

Roles form a tree, such as `dev` and `dev/web`. At each level, a role competes with its siblings. The frameworks that
use the role `dev` directly count together as one more child of `dev`, and so compete with `dev/web`. Within a role, the
frameworks compete with each other.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from mesosctl.runtime.resources import Quantities

_ITSELF = "."
"""The name of the extra child claim that stands for a role's own frameworks. No real role can have this name."""


class ClusterTotals:
    """The total resources of the cluster, against which shares are measured.

    `excluded` has the names of the resources that do not count for shares.
    """

    def __init__(self, excluded: frozenset[str]) -> None:
        self.total = Quantities()
        self.version = 0
        """Increases whenever the total changes, which makes all computed shares out of date."""
        self._excluded = excluded

    def replace(self, old: Quantities, new: Quantities) -> None:
        """Update the total because an agent's resources have changed from `old` to `new`."""
        if old != new:
            self.total.subtract(old)
            self.total.add(new)
            self.version += 1

    def compute_dominant_share(self, held: Mapping[str, int]) -> float:
        """Return the dominant share of the amounts in `held`, before weighting.

        For example, a tenth of the cluster's CPUs and half of its memory give 0.5.
        """
        total = self.total
        return max(
            (amount / total[name] for name, amount in held.items() if name in total and name not in self._excluded),
            default=0.0,
        )


class _Claim:
    """One competitor: what it holds, how often it was granted resources, and its sort key `rank`."""

    __slots__ = ("active", "grants", "held", "name", "rank", "weight")

    def __init__(self, name: str, weight: float) -> None:
        self.name = name
        self.weight = weight
        self.active = False
        self.held = Quantities()
        self.grants = 0
        self.rank: tuple[float, int, str] = (0.0, 0, name)


class Claims:
    """A set of claims that compete with each other, indexed by name.

    A claim is created when it is first used, and deleted when it holds nothing and is not active.
    """

    def __init__(self, cluster: ClusterTotals) -> None:
        self._cluster = cluster
        self._claims: dict[str, _Claim] = {}
        self._order: list[str] | None = None
        self._version = cluster.version

    def hold(self, name: str, amounts: Mapping[str, int], *, grant: bool) -> None:
        """Add resources to a claim. With `grant`, also count one more grant, which is used to break ties."""
        claim = self._get_or_create(name)
        claim.held.add(amounts)
        if grant:
            claim.grants += 1
        self._update_rank(claim)

    def release(self, name: str, amounts: Mapping[str, int]) -> None:
        claim = self._get_or_create(name)
        claim.held.subtract(amounts)
        self._update_rank(claim)
        self._delete_if_unused(claim)

    def activate(self, name: str, active: bool = True) -> None:
        claim = self._get_or_create(name)
        claim.active = active
        self._order = None
        self._delete_if_unused(claim)

    def set_weight(self, name: str, weight: float) -> None:
        claim = self._get_or_create(name)
        claim.weight = weight
        self._update_rank(claim)

    def has_active(self) -> bool:
        return any(claim.active for claim in self._claims.values())

    def is_empty(self) -> bool:
        return not self._claims

    def order(self) -> list[str]:
        """Return the names of the active claims, in the order for serving them.

        The returned list is never modified. So a caller may allocate resources while it iterates over the list.
        """
        if self._version != self._cluster.version:
            self._version = self._cluster.version
            for claim in self._claims.values():
                self._update_rank(claim)
        if self._order is None:
            ranks = sorted(claim.rank for claim in self._claims.values() if claim.active)
            self._order = [name for _share, _grants, name in ranks]
        return self._order

    def _get_or_create(self, name: str) -> _Claim:
        if name not in self._claims:
            self._claims[name] = _Claim(name, 1.0)
        return self._claims[name]

    def _update_rank(self, claim: _Claim) -> None:
        claim.rank = (self._cluster.compute_dominant_share(claim.held) / claim.weight, claim.grants, claim.name)
        self._order = None

    def _delete_if_unused(self, claim: _Claim) -> None:
        if not claim.active and not claim.held:
            del self._claims[claim.name]


class _Role:
    """A node of the role tree, with the claims of the role's own frameworks and the claims of its child roles."""

    def __init__(self, path: str, cluster: ClusterTotals) -> None:
        self.path = path
        self.frameworks = Claims(cluster)
        self.parts = Claims(cluster)
        """The claims that compete for this role's share of the resources.

        Each child role has a claim under its name. The claim `_ITSELF` stands for all of this role's own frameworks
        together.
        """
        self.below: dict[str, _Role] = {}
        """The nodes of the child roles, by the last segment of their names: `web` for `dev/web`."""


class RoleTree:
    """The tree of roles, with their weights and the resources that each framework holds in each role."""

    def __init__(self, cluster: ClusterTotals) -> None:
        self._cluster = cluster
        self._root = _Role("", cluster)
        self._weights: dict[str, float] = {}
        self._order: list[str] | None = None
        self._version = cluster.version

    def set_weight(self, role: str, weight: float) -> None:
        self._weights[role] = weight
        parent_path, _, name = role.rpartition("/")
        if (parent := self._find_node(parent_path)) and name in parent.below:
            parent.parts.set_weight(name, weight)
        self._order = None

    def hold(self, role: str, framework_id: str, amounts: Mapping[str, int], *, grant: bool) -> None:
        """Add resources to a framework's claim in a role, and to the claims of the role and its ancestors."""
        for node, name in self._walk_to_role(role):
            node.parts.hold(name, amounts, grant=grant)
        self._get_or_create_node(role).frameworks.hold(framework_id, amounts, grant=grant)
        self._order = None

    def release(self, role: str, framework_id: str, amounts: Mapping[str, int]) -> None:
        """Subtract resources from a framework's claim in a role, and from the claims of the role and its ancestors."""
        for node, name in self._walk_to_role(role):
            node.parts.release(name, amounts)
        self._get_or_create_node(role).frameworks.release(framework_id, amounts)
        self._refresh_path(role)

    def activate(self, role: str, framework_id: str, active: bool = True) -> None:
        """Set whether a framework waits for offers in a role."""
        self._get_or_create_node(role).frameworks.activate(framework_id, active)
        self._refresh_path(role)

    def order(self) -> list[str]:
        """Return the roles in which a framework waits for offers, in the order for serving them.

        The returned list is never modified. So a caller may allocate resources while it iterates over the list.
        """
        if self._order is None or self._version != self._cluster.version:
            self._version = self._cluster.version
            self._order = list(self._walk_active_roles(self._root))
        return self._order

    def frameworks(self, role: str) -> list[str]:
        """Return the ids of the frameworks that wait for offers in a role, in the order for serving them."""
        return self._get_or_create_node(role).frameworks.order()

    def _walk_active_roles(self, role: _Role) -> Iterator[str]:
        """Yield the active roles at and below `role`, depth first and in the order of fairness."""
        for name in role.parts.order():
            if name == _ITSELF:
                yield role.path
            else:
                yield from self._walk_active_roles(role.below[name])

    def _refresh_path(self, role: str) -> None:
        """Update whether a role and each of its ancestors is active, and delete the nodes that have become empty.

        The update goes from the role up to the root, because a role is active if any claim below it is active.
        """
        self._order = None
        for node, name in reversed(list(self._walk_to_role(role))):
            if name == _ITSELF:
                node.parts.activate(name, node.frameworks.has_active())
                continue
            child = node.below[name]
            has_active_claims = bool(child.parts.order())
            node.parts.activate(name, has_active_claims)
            if child.parts.is_empty() and child.frameworks.is_empty():
                del node.below[name]

    def _walk_to_role(self, role: str) -> Iterable[tuple[_Role, str]]:
        """Yield the path from the root down to a role, as pairs of a node and the name of a claim in the node's
        `parts`.

        The claim is the next step towards the role. For `dev/web`, the pairs are (root, "dev"), (dev, "web") and
        (dev/web, `_ITSELF`). Missing nodes are created.
        """
        node = self._root
        for name in role.split("/"):
            yield node, name
            if name not in node.below:
                child = node.below[name] = _Role(f"{node.path}/{name}".lstrip("/"), self._cluster)
                node.parts.set_weight(name, self._weights.get(child.path, 1.0))
            node = node.below[name]
        yield node, _ITSELF

    def _get_or_create_node(self, role: str) -> _Role:
        node, _ = list(self._walk_to_role(role))[-1]
        return node

    def _find_node(self, path: str) -> _Role | None:
        """Return the node of a role without creating it, or None if there is none."""
        node: _Role | None = self._root
        for name in filter(None, path.split("/")):
            node = node.below.get(name) if node else None
        return node

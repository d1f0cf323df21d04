"""Checks and stores quota in the Mesos master: the guarantees and limits on resources that operators set for roles.

The cluster's resources are shared among *roles*, which have names such as `dev` or `dev/web`. Only top-level roles can
have quota, and a role's quota also covers the roles below it. This module makes the same checks as Apache Mesos
(src/master/quota_handler.cpp). `allocator/quota.py` enforces the quota.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping

from mesosctl.runtime.master.offers import Offers
from mesosctl.runtime.master.registrar import Record, RecordKind, RegistryChange
from mesosctl.runtime.master.state import State
from mesosctl.runtime.master.validation.frameworks import validate_role
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.quota import QuotaConfig, QuotaInfo, QuotaRequest, QuotaStatus
from mesosctl.runtime.protocol.resources import Resource, Value
from mesosctl.runtime.resources import Quantities, Resources, ResourcesError
from mesosctl.runtime.resources.amounts import format_scalar, to_thousandths
from mesosctl.runtime.resources.roles import is_below

QUOTAS = RecordKind("quotas", QuotaConfig)
"""The quota records in the registry, the master's durable storage, keyed by role."""
_EXABYTE = 1024**4
"""One exabyte in megabytes, the unit of `mem` and `disk`."""
_TRILLION = 1000**4
_Scalars = Mapping[str, Value.Scalar]


class Quotas:
    """Handles the operators' quota calls."""

    def __init__(self, state: State, offers: Offers) -> None:
        self._state = state
        self._offers = offers

    def status(self) -> QuotaStatus:
        """Return the quota of all roles, both as `QuotaConfig` and in Mesos' older format, `QuotaInfo`."""
        configs = tuple(self._state.quotas.values())
        infos = tuple(QuotaInfo(role=config.role, guarantee=_as_resources(config.guarantees)) for config in configs)
        return QuotaStatus(infos=infos, configs=configs)

    def update(self, configs: tuple[QuotaConfig, ...], *, force: bool) -> RegistryChange:
        """Return the change for UPDATE_QUOTA. A config without guarantees and limits removes its role's quota.

        Raises Refusal (400) if a config is invalid. Without `force`, the call is also refused if the guarantees exceed
        the cluster's capacity, or if a role already uses more than its new limit.
        """
        for config in configs:
            if not self._state.options.admits_role(config.role):
                raise Refusal(400, f"Invalid QuotaConfig: '{config.role}' is not on the roles whitelist")
            if "/" in config.role:
                raise Refusal(400, f"Updating quota on nested role '{config.role}' is not supported yet")
            if problem := find_config_problem(config):
                raise Refusal(400, f"Invalid QuotaConfig: {problem}")

        new_quotas = self._merge_configs(configs)
        if not force:
            hint = "(use 'force' flag to bypass this check)"
            if problem := self._find_overcommitment(new_quotas):
                raise Refusal(400, f"Invalid QuotaConfig: total quota guarantees {problem} {hint}")
            for config in configs:
                if problem := self._find_exceeded_limits(config):
                    raise Refusal(400, f"Invalid QuotaConfig: {problem} {hint}")

        return self._make_change(configs, rescind=True)

    def set(self, request: QuotaRequest) -> RegistryChange:
        """Return the change for SET_QUOTA, the older call, in which the guarantee is also the limit.

        Raises Refusal (400) if the request is invalid or the role has quota already. Unless the request is forced,
        raises Refusal (409) if the guarantees exceed the cluster's capacity.
        """
        prefix = "Failed to validate set quota request:"
        try:
            Resources.from_messages(request.guarantee)
        except ResourcesError as error:
            raise Refusal(400, f"{prefix} QuotaInfo with invalid resource: {error}") from None
        if problem := _find_request_problem(request):
            raise Refusal(400, f"{prefix} {problem}")

        role = request.role or ""
        if not self._state.options.admits_role(role):
            raise Refusal(400, f"{prefix} Unknown role '{role}'")
        if role in self._state.quotas:
            raise Refusal(400, f"{prefix} Cannot set quota for role '{role}' which already has quota")
        if "/" in role:
            raise Refusal(400, f"Setting quota on nested role '{role}' is not supported yet")

        amounts = {resource.name: resource.scalar for resource in request.guarantee if resource.scalar}
        config = QuotaConfig(role=role, guarantees=amounts, limits=amounts)
        new_quotas = self._merge_configs([config])
        if not request.force and (problem := self._find_overcommitment(new_quotas)):
            hint = "(use 'force' to bypass this check)"
            raise Refusal(409, f"Quota guarantees overcommit the cluster {hint}: Total quota guarantees {problem}")

        return self._make_change((config,), rescind=True)

    def remove(self, role: str, path: str | None = None) -> RegistryChange:
        """Return the change that removes a role's quota. Raises Refusal (400) if the role is unknown or has no quota.

        This serves both the call REMOVE_QUOTA and the endpoint `DELETE /quota/ROLE`. For the endpoint, `path` is the
        URL's path, which appears in the error messages.
        """
        where = f" for path '{path}'" if path else ""
        if not self._state.options.admits_role(role):
            raise Refusal(400, f"Failed to validate remove quota request{where}: Unknown role '{role}'")
        if role not in self._state.quotas:
            raise Refusal(400, f"Failed to remove quota{where}: Role '{role}' has no quota set")
        config = QuotaConfig(role=role)
        return self._make_change((config,), rescind=False)

    def recover(self) -> None:
        """Read the quota from the registry. `Master.recover` then passes it to the allocator."""
        self._state.quotas = self._state.registrar.read_recovered(QUOTAS)

    def _merge_configs(self, configs: Iterable[QuotaConfig]) -> dict[str, QuotaConfig]:
        """Return the quota of all roles as it would be after applying `configs`."""
        new_quotas = dict(self._state.quotas)
        for config in configs:
            new_quotas.pop(config.role, None)
            if config.guarantees or config.limits:
                new_quotas[config.role] = config
        return new_quotas

    def _make_change(self, configs: tuple[QuotaConfig, ...], *, rescind: bool) -> RegistryChange:
        """Return the change that stores `configs` and passes them to the allocator.

        With `rescind`, all outstanding offers are taken back, so that their resources are allocated under the new
        quota.
        """

        def take_effect() -> None:
            self._state.quotas = self._merge_configs(configs)
            for config in configs:
                self._state.allocator.update_quota(config)
            if rescind:
                self._offers.rescind_all()
            self._offers.allocate_soon()

        records = (Record(QUOTAS, quota.role, quota if quota.guarantees or quota.limits else None) for quota in configs)
        return RegistryChange(tuple(records), take_effect)

    def _find_overcommitment(self, quotas: Mapping[str, QuotaConfig]) -> str | None:
        """Return an error message if the guarantees exceed the non-revocable resources of all agents, or else None."""
        guaranteed, capacity = Quantities(), Quantities()
        for config in quotas.values():
            guaranteed.add(Quantities.from_scalars(config.guarantees))
        for agent in self._state.agents.values():
            capacity.add((agent.total - agent.total.revocable()).quantities())
        if capacity.contains(guaranteed):
            return None
        return f"'{_format_quantities(guaranteed)}' exceed cluster capacity '{_format_quantities(capacity)}'"

    def _find_exceeded_limits(self, config: QuotaConfig) -> str | None:
        """Return an error message if the role already uses more than its new limits, or else None."""
        consumed = self._state.allocator.consumed_quota(config.role)
        # The allocator counts offered resources as consumed, but the role is not using them yet, so subtract them.
        # Reserved resources count as consumed in any case.
        for offer in self._state.offers.values():
            if offer.role == config.role or is_below(offer.role, config.role):
                consumed.subtract(offer.resources.select_unreserved().quantities())

        if all(consumed.get(name, 0) <= to_thousandths(limit.value) for name, limit in config.limits.items()):
            return None
        return (
            f"Role '{config.role}' is already consuming '{_format_quantities(consumed)}';"
            f" this is more than the requested limits '{_format_scalars(config.limits)}'"
        )


def find_config_problem(config: QuotaConfig) -> str | None:
    """Return an error message if a config is invalid, or else None.

    A config is invalid if it has an invalid role name, an invalid amount, or a guarantee above its limit.
    """
    if problem := validate_role(config.role):
        return f"Invalid 'QuotaConfig.role': {problem}"

    for field, scalars in (("guarantees", config.guarantees), ("limits", config.limits)):
        for name, scalar in scalars.items():
            if problem := _find_size_problem(name, scalar.value):
                return f"Invalid 'QuotaConfig.{field}': {problem}"
    for word, scalars in (("guarantee", config.guarantees), ("limit", config.limits)):
        for name, scalar in scalars.items():
            if problem := _find_value_problem(scalar.value):
                return f"Invalid {word} configuration {{'{name}': {scalar.value:.15g}}}: {problem}"

    for name, scalar in config.guarantees.items():
        if name in config.limits and to_thousandths(scalar.value) > to_thousandths(config.limits[name].value):
            return (
                f"'QuotaConfig.guarantees' {_format_scalars(config.guarantees)} is not contained within the"
                f" 'QuotaConfig.limits' {_format_scalars(config.limits)}"
            )
    return None


def _find_size_problem(name: str, value: float) -> str | None:
    """Return an error message if the amount of a resource is larger than Mesos supports, or else None."""
    bound, words = (_EXABYTE, "1 exabyte") if name in ("mem", "disk") else (_TRILLION, "1 trillion")
    # NaN passes here, and is reported by `_find_value_problem`.
    if not value > bound:
        return None
    return f"{{'{name}': {value:.15g}}} is invalid: values greater than {words} ({bound}) are not supported"


def _find_value_problem(value: float) -> str | None:
    if not math.isfinite(value):
        return "Infinite or NaN values are not supported"
    return "Negative values not supported" if value < 0 else None


def _find_request_problem(request: QuotaRequest) -> str | None:
    """Return an error message if a SET_QUOTA request is invalid, or else None.

    The request needs a valid role and a guarantee of plain scalar resources, each of which appears once.
    """
    if request.role is None:
        return "QuotaInfo must specify a role"
    if problem := validate_role(request.role):
        return f"QuotaInfo with invalid role: {problem}"

    if not request.guarantee:
        return "QuotaInfo with empty 'guarantee'"
    names: set[str] = set()
    for resource in request.guarantee:
        if Resources.from_messages([resource]).select_reserved():
            return "QuotaInfo must not contain any ReservationInfo"
        if resource.disk is not None:
            return "QuotaInfo must not contain DiskInfo"
        if resource.revocable is not None:
            return "QuotaInfo must not contain RevocableInfo"
        if resource.scalar is None:
            return "QuotaInfo must not include non-scalar resources"
        if resource.name in names:
            return f"QuotaInfo contains duplicate resource name '{resource.name}'"
        names.add(resource.name)
    return None


def _as_resources(scalars: _Scalars) -> tuple[Resource, ...]:
    return tuple(Resource(name=name, type=Value.Type.SCALAR, scalar=scalar) for name, scalar in scalars.items())


def _format_quantities(quantities: Quantities) -> str:
    return "; ".join(f"{name}:{format_scalar(amount)}" for name, amount in sorted(quantities.items())) or "{}"


def _format_scalars(scalars: _Scalars) -> str:
    return "{ " + ", ".join(f"{name}: {scalar.value:.15g}" for name, scalar in sorted(scalars.items())) + " }"

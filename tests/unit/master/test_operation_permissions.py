"""Which rule of the ACLs decides about each operation on reservations and volumes."""

from unittest.mock import Mock

import msgspec
import pytest

from mesosctl.runtime.authorization import Permit
from mesosctl.runtime.master.validation.operations import _validate_create
from mesosctl.runtime.master.validation.permissions import validate_creator, validate_permission
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.resources import Resources
from mesosctl.runtime.resources.operations import apply_conversions, list_conversions
from tests.unit.servers.access import ANY, NONE, acls, some

DISK = {"name": "disk", "type": "SCALAR", "scalar": {"value": 16}}
RESERVED = DISK | {"reservations": [{"type": "DYNAMIC", "role": "db", "principal": "reserver"}]}
VOLUME = RESERVED | {"disk": {"persistence": {"id": "rows", "principal": "creator"}}}


def make_operation(kind, **fields):
    return msgspec.convert({"type": kind, kind.lower(): fields}, Offer.Operation)


@pytest.mark.parametrize(
    ("operation", "action", "subject"),
    [
        (make_operation("DESTROY", volumes=[VOLUME]), "destroy_volumes", "creator"),
        (make_operation("GROW_VOLUME", volume=VOLUME, addition=RESERVED), "resize_volumes", "db"),
        (make_operation("SHRINK_VOLUME", volume=VOLUME, subtract={"value": 1}), "resize_volumes", "db"),
        (make_operation("RESERVE", source=[DISK, RESERVED], resources=[RESERVED]), "unreserve_resources", "reserver"),
    ],
)
def test_an_operation_is_allowed_only_by_the_rule_for_its_subject(operation, action, subject):
    rules = acls(**{action: [(some("ann"), some(subject)), (some("bob"), some("another")), (ANY, NONE)]})
    assert validate_permission(operation, Permit(rules, "ann")) is None
    assert "Not authorized" in validate_permission(operation, Permit(rules, "bob"))


def test_nobody_creates_a_volume_in_the_name_of_another_principal():
    operation = make_operation("CREATE", volumes=[VOLUME])
    assert validate_creator(operation, "creator") is None
    assert "with principal 'creator'" in validate_creator(operation, "bob")


def test_a_reservation_with_a_source_converts_only_that_source():
    for_web = DISK | {"reservations": [{"type": "DYNAMIC", "role": "web"}]}
    operation = make_operation("RESERVE", source=[RESERVED], resources=[for_web])
    source, target = map(Resources.from_messages, (operation.reserve.source, operation.reserve.resources))
    unreserved = Resources.parse("disk:16")

    assert apply_conversions(source + unreserved, list_conversions(operation)) == target + unreserved


def test_only_a_capable_framework_creates_a_shared_volume():
    disk = VOLUME["disk"] | {"volume": {"mode": "RW", "container_path": "data"}}
    create = make_operation("CREATE", volumes=[VOLUME | {"disk": disk, "shared": {}}]).create
    agent = Mock(checkpointed=())

    assert _validate_create(create, Mock(has_capability=lambda _: True), agent) is None
    assert "no SHARED_RESOURCES" in _validate_create(create, Mock(has_capability=lambda _: False), agent)

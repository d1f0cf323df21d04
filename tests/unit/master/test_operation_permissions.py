"""Which rule of the ACLs decides about each operation on reservations and volumes."""

import msgspec
import pytest

from mesosctl.runtime.authorization import Permit
from mesosctl.runtime.master.validation.permissions import validate_creator, validate_permission
from mesosctl.runtime.protocol.offers import Offer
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

"""`app history` marks the versions that ran another image under the same tag."""

from types import SimpleNamespace
from unittest.mock import Mock

from mesosctl.apps.inspection.history import VersionHistory
from mesosctl.clients import specs

APP = {"id": "/web", "instances": 1, "container": {"docker": {"image": "web"}}}


def test_only_the_version_with_another_build_is_marked(monkeypatch):
    monkeypatch.setattr(specs, "versions", lambda *_: ["3", "2", "1"])
    monkeypatch.setattr(specs, "fetch_version", lambda *_: APP)
    marathon = Mock(history=lambda _: [], overview=lambda _: Mock(differing_builds=("2",)))

    history = VersionHistory(marathon, SimpleNamespace(id="/web", spec=APP, answer=Mock()))
    assert [version.version for version in history.describe_versions(limit=3) if version.had_other_build] == ["2"]

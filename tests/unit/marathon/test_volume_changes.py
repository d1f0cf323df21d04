"""Which volume of a new definition is which stored one, and which changes of volumes are refused."""

from __future__ import annotations

from typing import Any

import pytest

from mesosctl.shared.marathon_model import App, app_json, parse_app, update_app
from mesosctl.shared.marathon_model.volume_changes import defined_sizes, volume_violations, with_kept_volumes
from mesosctl.shared.marathon_model.volume_names import volume_paths


def file(sizes: dict[str, int], **persistent: str) -> dict[str, Any]:
    volumes = [{"containerPath": path, "persistent": {"size": size, **persistent}} for path, size in sizes.items()]
    return {"id": "/db", "container": {"type": "DOCKER", "docker": {"image": "db"}, "volumes": volumes}}


def problems(old: App, raw: dict[str, Any], existing: dict[str, int] | None = None) -> str:
    new = update_app(old, raw, partial=False)
    violations = volume_violations(old, new, defined_sizes(old) if existing is None else existing)
    return "\n".join(violation.message for violation in violations)


@pytest.mark.parametrize(
    ("releases", "paths"),
    [
        ([{"/a": 1}, {"/b": 2}], {"a": "/b"}),
        ([{"a": 1}, {"b": 1}], {"a": "b"}),
        ([{"a": 1}, {"b": 1}, {"a": 1}], {"a": "a"}),
        ([{"a": 1}, {"/var/b": 1}], {"a": "/var/b"}),
        ([{"/a": 1}, {"/b": 1, "/a": 2}], {"a": "/a", "b": "/b"}),
        ([{"/a": 1}, {"/b": 1}, {"/a": 1, "/b": 1}], {"a": "/b", "a-2": "/a"}),
        ([{"/a": 1, "/b": 1}, {"/c": 1, "/b": 1}, {"/c": 1, "/a": 1}], {"a": "/c", "b": "/a"}),
    ],
)
def test_a_volume_keeps_its_name_through_releases(releases: list[dict[str, int]], paths: dict[str, str]) -> None:
    app = parse_app(file(releases[0]))
    for sizes in releases[1:]:
        assert not problems(app, file(sizes))
        before, app = app, update_app(app, file(sizes), partial=False)
        assert update_app(app, file(sizes), partial=False) == app
        assert update_app(app, {"container": app_json(app)["container"]}) == app
        way_back = with_kept_volumes(before, app, defined_sizes(app))
        returned = update_app(app, {"container": app_json(way_back)["container"]})
        assert volume_paths(before).items() <= volume_paths(returned).items()
        assert defined_sizes(returned) == defined_sizes(app)
    assert volume_paths(app) == paths


@pytest.mark.parametrize(
    ("before", "after", "words"),
    [
        (file({"/a": 2}), file({"/a": 1}), "cannot shrink from 2 to 1 MB"),
        (file({"/a": 2}), file({"/b": 1}), "cannot shrink"),
        (file({"/a": 1}), file({}), "cannot drop a volume: /a"),
        (file({"/a": 1, "/b": 1}), file({"/b": 1}), "cannot drop a volume: /a"),
        (file({"/a": 1}), file({"/b": 1, "/c": 1}), "unclear"),
        (file({"/a": 1, "/b": 1}), file({"/c": 1, "/d": 1}), "unclear"),
        (file({"/a": 1, "/b": 1}), file({"/a": 1, "/c": 2}), "unclear"),
        (file({"/a": 1}), file({"/a": 1}, type="path"), "another disk"),
        (file({"/a": 1}, type="mount"), file({"/a": 2}, type="mount"), "whole mount disk"),
    ],
)
def test_changes_that_are_refused_once_the_volume_exists(before: Any, after: Any, words: str) -> None:
    assert words in problems(parse_app(before), after)
    assert not problems(parse_app(before), after, existing={})


def test_a_size_that_no_volume_has_reached_can_be_taken_back() -> None:
    mistyped = parse_app(file({"/a": 100000}))
    assert not problems(mistyped, file({"/a": 100}), existing={"a": 100})
    assert "from 100 to 99" in problems(mistyped, file({"/a": 99}), existing={"a": 100})

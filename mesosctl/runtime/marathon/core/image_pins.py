"""Decides which image each version of an app with a moving tag runs (`--pull_latest`; see `image_requests.py`).

When a user deploys or restarts such an app, its new configuration gets an `ImagePin` that asks agents to pull the tag
again. The first instance that runs fixes the pin to its image. All later launches of that configuration, and rollbacks
to it, ask for exactly that image.

An app with persistent volumes is not pulled again, because a new image may convert its data irreversibly. Its new
configuration keeps the previous image, even if another app has pulled the same tag in the meantime.

An agent that cannot get the pinned image runs the one that has the tag. After a rollback, that may be the withdrawn
build. Such a rollback is incomplete, and can be repeated.

The pins are stored in the app's history, so that no definition changes.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from mesosctl.runtime.image_requests import (
    ImageMode,
    ImageRequest,
    UsedImage,
    has_moving_tag,
    read_image_label,
    with_image_label,
)
from mesosctl.runtime.marathon.core.history import Histories
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.resident_containers import get_image, read_image_id
from mesosctl.runtime.marathon.core.structs import Condition, ImagePin, Instance
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.protocol.tasks import TaskInfo, TaskState, TaskStatus
from mesosctl.shared.marathon_model import App, RunSpec, config_version, same_config

MAX_PINS = 20
"""How many pins of one app are kept, in addition to older ones that are still needed."""
_MAX_OTHER_BUILDS = 100

Builds = set[tuple[str, UsedImage]]
"""The images that an app's instances run, each with its host."""


def find_moving_tag(spec: RunSpec) -> str | None:
    """Return the name of an app's image if its tag moves, and the app does not have it pulled before every start."""
    docker = spec.container.docker if isinstance(spec, App) and spec.container else None
    return docker.image if docker and not docker.forcePullImage and has_moving_tag(docker.image) else None


def read_used_image(instance: Instance) -> UsedImage | None:
    """Return the image that an instance's agent has reported."""
    status = instance.task.status if instance.task else None
    return read_image_label(status.labels, UsedImage) if status else None


def select_unexpected(builds: Builds, pin: ImagePin) -> Builds:
    """Return the builds that a rollback to this pin must replace.

    An agent may keep a build that it ran at that time, because some sites build their images on each agent.
    """
    others = ((host, image) for host, image in builds if not image.is_same(pin.image))
    return {(host, image) for host, image in others if _format_build(host, image) not in pin.other_builds}


def _format_build(host: str, image: UsedImage) -> str:
    return f"{image.id.removeprefix('sha256:')[:12]}@{host}"


class ImagePins:
    def __init__(self, options: Options, history: Histories, instances: Instances) -> None:
        self.is_enabled = options.pull_latest and not options.apache_mesos
        self._history = history
        self._instances = instances

    def find(self, app_id: str, configuration: str) -> ImagePin | None:
        pins = self._history.get_history(app_id).images if self.is_enabled else ()
        return next((pin for pin in pins if pin.configuration == configuration), None)

    def on_update(
        self,
        app_ids: Iterable[str],
        before: Mapping[str, RunSpec],
        after: Mapping[str, RunSpec],
        image_sources: Mapping[str, str],
    ) -> None:
        """Add a pin for each new configuration of these apps. The caller must store their histories.

        `image_sources` has the configuration to which an app is being rolled back, by the app's id.
        """
        for app_id in app_ids if self.is_enabled else ():
            old, new = before.get(app_id), after.get(app_id)
            if new is None:
                self._history.set_images(app_id, ())
                continue
            if old and config_version(new) == config_version(old):
                continue
            if old:
                self._record_other_builds(old)
            if not find_moving_tag(new):
                continue

            if old and config_version(new) < config_version(old):
                # A cancelled deployment returns to an earlier configuration, which still has its pin.
                self._restore(new, config_version(new))
            elif app_id in image_sources:
                self._restore(new, image_sources[app_id])
            else:
                self._put(new, self._make_pin(old, new))

    def add_request(self, task: TaskInfo, app: App) -> TaskInfo:
        """Return the task with the label that tells its agent which image to run."""
        if not (self.is_enabled and find_moving_tag(app)):
            return task
        pin = self.find(app.id, config_version(app)) or ImagePin(config_version(app), ImageMode.CACHED)
        request = ImageRequest(mode=pin.mode, image=replace(pin.image, problem=""), release=pin.configuration)
        return replace(task, labels=with_image_label(task.labels, request))

    def note_status(self, status: TaskStatus) -> None:
        """Fix a configuration's pin to the image of its first running task."""
        used = read_image_label(status.labels, UsedImage) if status.state is TaskState.TASK_RUNNING else None
        instance = self._instances.find_by_task(status.task_id.value) if used and self.is_enabled else None
        if used is None or instance is None:
            return

        configuration = config_version(instance.app)
        pin = self.find(instance.app_id, configuration) or ImagePin(configuration, ImageMode.CACHED)
        # If the first agent had to fall back on its cache, the image of an agent that reached the registry is better.
        is_better = bool(pin.image.problem) and not used.problem and not used.is_same(pin.image)
        if pin.mode is not ImageMode.PINNED or is_better:
            self._put(instance.app, replace(pin, mode=ImageMode.PINNED, image=used))
            self._history.store([instance.app_id])

    def list_running_builds(self, spec: RunSpec) -> Builds:
        """Return what the instances of this configuration run."""
        builds = set()
        for instance in self._instances.list_by_app(spec.id):
            is_current = config_version(instance.app) == config_version(spec)
            used = read_used_image(instance) if is_current and instance.condition is Condition.RUNNING else None
            if used and instance.agent:
                builds.add((instance.agent.host, used))
        return builds

    def list_differing(self, spec: RunSpec) -> list[str]:
        """Return the configurations that are pinned to another image than `spec` runs on some agent."""
        present = self.find(spec.id, config_version(spec))
        if present is None:
            return []

        running, configurations = self.list_running_builds(spec), []
        # An incomplete rollback can be undone even if it has replaced no build. Otherwise its warning would stay.
        is_incomplete = present.is_restored and select_unexpected(running, present)
        for pin in self._history.get_history(spec.id).images:
            is_target = pin.mode is ImageMode.PINNED and (pin is not present or pin.is_restored)
            if is_target and (is_incomplete or not pin.image.is_same(present.image) or select_unexpected(running, pin)):
                configurations.append(pin.configuration)
        return configurations

    def has_other_image(self, spec: RunSpec, configuration: str) -> bool:
        """Return whether an earlier configuration of the app ran another image than `spec` does, or may do."""
        present, earlier = self.find(spec.id, config_version(spec)), self.find(spec.id, configuration)
        if present is None or earlier is None or earlier.mode is not ImageMode.PINNED:
            return False
        return present.mode is ImageMode.REFRESH or configuration in self.list_differing(spec)

    def list_earlier_builds(self, spec: RunSpec) -> list[ImagePin]:
        """Return the pins that ran another image than `spec` does, and were replaced only by restarts, newest first.

        After an incomplete rollback, the present pin comes first, so that the next rollback completes it.
        """
        differing, builds = self.list_differing(spec), []
        pin = self.find(spec.id, config_version(spec))
        while pin:
            if pin.configuration in differing:
                builds.append(pin)
            pin = self.find(spec.id, pin.before_restart)
        return builds

    def list_needed(self, spec: RunSpec) -> list[ImagePin]:
        """Return the pins whose images agents must keep: those of the instances, and those of the next rollback."""
        current = self.find(spec.id, config_version(spec))
        configurations = {config_version(instance.app) for instance in self._instances.list_by_app(spec.id)}
        configurations |= {config_version(spec), current.before_change if current else ""}

        history = self._history.get_history(spec.id)
        configurations |= {known.configuration for known in history.releases.known_versions}

        pins = history.images
        needed = [pin for pin in pins if pin.configuration in configurations]
        # The app may have changed to a fixed tag, which has no pin. A rollback then returns to the newest pin.
        return [*needed, *self.list_earlier_builds(spec)[:1], *(() if current else pins[-1:])]

    def _record_other_builds(self, spec: RunSpec) -> None:
        """Remember where a configuration that is being replaced did not run its pinned image."""
        pin = self.find(spec.id, config_version(spec))
        if pin and not pin.is_restored and (others := select_unexpected(self.list_running_builds(spec), pin)):
            names = sorted(_format_build(host, image) for host, image in others)
            self._put(spec, replace(pin, other_builds=tuple(names[:_MAX_OTHER_BUILDS])))

    def _restore(self, spec: RunSpec, configuration: str) -> None:
        """Give `spec` the pin of the configuration to which it is rolled back."""
        if pin := self.find(spec.id, configuration):
            # With a problem, the pin would give way to the next image that an agent reports.
            pin = replace(pin, image=replace(pin.image, problem=""), is_restored=pin.mode is ImageMode.PINNED)
            self._put(spec, replace(pin, configuration=config_version(spec)))

    def _make_pin(self, old: RunSpec | None, new: RunSpec) -> ImagePin:
        image = self._pin_running_image(old) if old and get_image(old) == get_image(new) else UsedImage()
        mode = ImageMode.REFRESH
        if new.resident:
            mode = ImageMode.KEEP if image.id else ImageMode.CACHED

        previous = config_version(old) if old else ""
        is_restart = old is not None and same_config(old, new)
        previous_pin = self.find(new.id, previous)
        return ImagePin(
            config_version(new),
            mode,
            image=replace(image, problem=""),
            before_restart=previous if is_restart else "",
            before_change=previous_pin.before_change if is_restart and previous_pin else previous,
        )

    def _pin_running_image(self, spec: RunSpec) -> UsedImage:
        """Return the image of a configuration that is about to be replaced.

        Its instances may be older than the flag. In that case, pin their image now, before its tag moves.
        """
        configuration = config_version(spec)
        if pin := self.find(spec.id, configuration):
            return pin.image
        for instance in self._instances.list_by_app(spec.id):
            if config_version(instance.app) == configuration and (id := read_image_id(instance)):
                self._put(spec, ImagePin(configuration, ImageMode.PINNED, UsedImage(id=id)))
                return UsedImage(id=id)
        return UsedImage()

    def _put(self, spec: RunSpec, pin: ImagePin) -> None:
        """Add or replace a pin, and drop the oldest ones that are not needed."""
        others = (
            other for other in self._history.get_history(spec.id).images if other.configuration != pin.configuration
        )
        pins = sorted((*others, pin), key=lambda each: each.configuration)
        self._history.set_images(spec.id, tuple(pins))
        if len(pins) > MAX_PINS:
            needed = self.list_needed(spec)
            kept = (*(older for older in pins[:-MAX_PINS] if older in needed), *pins[-MAX_PINS:])
            self._history.set_images(spec.id, kept)

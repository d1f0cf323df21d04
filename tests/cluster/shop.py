"""The images of examples/shop, and its customers."""

import http.client
import itertools
import os
import socket
import ssl
import subprocess
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from mesosctl import lab
from mesosctl.distribution.debian import find_package_source
from mesosctl.lab import ImageKind, Lab, image
from mesosctl.lab.state import hold_machine_lock

EXAMPLE = Path(__file__).parents[2] / "examples" / "shop"
NAME = "shop.example.com"
IMAGES = {
    "registry.example.com/shop-web:1": EXAMPLE / "web",
    "postgres:15": Path(__file__).with_name("postgres_image"),
}


def load_images(hosts: Lab) -> None:
    """Build the images from Debian's packages, and give them to the hosts as a registry would."""
    for name, folder in IMAGES.items():
        load_image(hosts, name, folder)
    lab.load(hosts, "nginx")


def load_image(hosts: Lab, name: str, folder: Path) -> None:
    base = image.compute_tags(find_package_source())[ImageKind.PLAIN]
    tag = f"mesosctl-test-shop:{folder.name}"
    build = hosts.docker.command("build", "--network=host", f"--build-arg=BASE={base}", "-t", tag, str(folder))
    with hold_machine_lock(
        "labs", lambda: None
    ):  # Vagrant, in another test, fails if a container of the build vanishes
        subprocess.run(build, env={**os.environ, "DOCKER_BUILDKIT": "0"}, check=True)
    for host in lab.load(hosts, tag):
        hosts.exec(host.name, ["docker", "tag", tag, name]).check_returncode()


@dataclass(frozen=True)
class Answer:
    path: str
    at: float
    status: int | None
    """None if there was no answer."""
    text: str


@dataclass
class Customers:
    """Clients that try the next ingress host only if they cannot connect. They never repeat a request."""

    addresses: Sequence[str]
    authority: Path
    visits: list[Answer] = field(default_factory=list)
    orders: list[Answer] = field(default_factory=list)
    other_names: list[str] = field(default_factory=list)
    """Host names that are visited besides the shop's."""

    def ask(self, method: str, path: str, headers: Mapping[str, str] = {}, name: str = NAME) -> Answer:
        try:
            with self._connect(name) as channel:
                # The channel is already encrypted. An HTTPSConnection would load all of the system's authorities.
                connection = http.client.HTTPConnection(name)
                connection.sock = channel
                connection.request(method, path, headers=headers)
                response = connection.getresponse()
                return Answer(path, time.time(), response.status, response.read().decode())
        except (OSError, http.client.HTTPException) as error:
            return Answer(path, time.time(), None, repr(error))

    def list_confirmed_orders(self) -> set[str]:
        """Return the items whose order the shop has confirmed, and which its database must therefore keep."""
        return {order.path.removeprefix("/orders/") for order in self.orders if order.status == 200}

    def _connect(self, name: str) -> ssl.SSLSocket:
        context = ssl.create_default_context(cafile=self.authority)
        errors = []
        for address in self.addresses:
            try:
                channel = context.wrap_socket(socket.create_connection((address, 443), 3), server_hostname=name)
            except OSError as error:
                errors.append(error)
            else:
                channel.settimeout(30)
                return channel
        raise ConnectionError(errors)

    @contextmanager
    def shopping(self) -> Iterator[None]:
        """Up to ten visits and ten orders a second, and five visits of each protected path and other name."""
        closed = threading.Event()

        def repeat(method: str, paths: Iterator[str], answers: list[Answer]) -> None:
            while not closed.wait(0.1):
                answers.append(self.ask(method, next(paths)))

        def visit_other_urls() -> None:
            while not closed.wait(0.2):
                for name in self.other_names:
                    self.visits.append(self.ask("GET", "/", name=name))

        items = (f"/orders/item-{number}" for number in itertools.count(len(self.orders)))
        threads = [
            threading.Thread(target=repeat, args=("GET", itertools.repeat("/"), self.visits)),
            threading.Thread(target=repeat, args=("PUT", items, self.orders)),
            threading.Thread(target=visit_other_urls),
        ]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            closed.set()
            for thread in threads:
                thread.join()


def failed(answers: Sequence[Answer]) -> list[Answer]:
    return [answer for answer in answers if answer.status != 200]

"""etcd from its image, with a client in Go.  'hearsay docs images' says how to run it."""

from urllib.request import urlopen

from hearsay import Command, Node, ProgramClient, System


class Etcd(System):
    images = {"etcd": "etcd.tar"}
    ports = ("client", "peer")
    fsync: bool = True

    def command(self, node: Node) -> Command:
        client, peer = (f"http://{node.host}:{node.port(port)}" for port in self.ports)
        urls = {name: f"http://{node.address_of(name, 'peer')}" for name in node.members}
        argv = [
            *("etcd", "--name", node.name, "--data-dir", node.directory / "data"),
            *("--listen-client-urls", client, "--advertise-client-urls", client),
            *("--listen-peer-urls", peer, "--initial-advertise-peer-urls", urls[node.name]),
            *("--initial-cluster", ",".join(f"{name}={url}" for name, url in urls.items())),
            f"--unsafe-no-fsync={not self.fsync}",
        ]
        return Command(argv, image="etcd")

    def connect(self, node: Node) -> ProgramClient:
        return ProgramClient(node, ["./etcd-client", f"{node.host}:{node.port()}"])

    def ready(self, node: Node) -> None:
        urlopen(f"http://{node.host}:{node.port()}/health", timeout=2).close()


system = Etcd()

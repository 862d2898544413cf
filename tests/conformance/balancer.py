"""A TCP load balancer on loopback, which passes TLS through."""
import contextlib
import itertools
import socket
import threading


def _copy(source: socket.socket, sink: socket.socket) -> None:
    with contextlib.suppress(OSError):
        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(1 << 16):
            sink.sendall(data)
    with contextlib.suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)


def _relay(client: socket.socket, port: int) -> None:
    with contextlib.suppress(OSError), client, socket.create_connection(("127.0.0.1", port)) as node:
        back = threading.Thread(target=_copy, args=(node, client), daemon=True)
        back.start()
        _copy(client, node)
        back.join()


class Balancer:
    """Gives each connection to the next of `ports`. It has no health checks, so a dead node gets its share too."""

    def __init__(self, ports: list[int], port: int = 0) -> None:
        self._listener = socket.create_server(("127.0.0.1", port))
        self.port: int = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, args=(ports,), daemon=True).start()

    def _accept(self, ports: list[int]) -> None:
        with contextlib.suppress(OSError), self._listener:
            for port in itertools.cycle(ports):
                threading.Thread(target=_relay, args=(self._listener.accept()[0], port), daemon=True).start()

    def close(self) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)

"""A local HTTP server that serves release archives to builds."""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any


@dataclass
class Site:
    """The files and the behavior of a test server."""

    files: dict[str, bytes]
    """File contents by name."""
    pause: float = 0.0
    """Delay in seconds between the two halves of a response body."""
    breaks_off: bool = False
    """True if the second half of a response body is never sent."""
    seen: list[str] = field(default_factory=list)
    """The requested paths, in order."""


@contextmanager
def http_server(site: Site, *, address: str = "127.0.0.1") -> Iterator[str]:
    """Serve a site on a local address and yield its base URL.

    Only the last component of the request path is used, so the server also works as a proxy.
    """

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            site.seen.append(self.path)
            body = site.files.get(self.path.rsplit("/", 1)[-1])
            if body is None:
                self.send_error(404)
                return
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body[: len(body) // 2])
            time.sleep(site.pause)
            if not site.breaks_off:
                self.wfile.write(body[len(body) // 2 :])

        def log_message(self, *args: Any) -> None:
            return None

    server = ThreadingHTTPServer((address, 0), Handler)
    thread = threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True)
    thread.start()
    try:
        yield f"http://{address}:{server.server_address[1]}"
    finally:
        server.shutdown()
        thread.join()
        server.server_close()

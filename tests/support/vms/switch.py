"""`python switch.py SOCKET PEER...`: forward Ethernet frames between the Unix datagram sockets of the guests."""

import socket
import struct
import sys
from contextlib import suppress


def main(own: str, *peers: str) -> None:
    learned: dict[bytes, str] = {}
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as switch:
        switch.bind(own)
        # A socket queues only ten frames. Wait briefly for a busy guest, but not for one that is paused.
        switch.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, struct.pack("ll", 0, 30_000))
        while True:
            frame, sender = switch.recvfrom(65536)
            destination = frame[:6]
            learned[frame[6:12]] = sender
            receivers = [learned[destination]] if destination in learned else set(peers) - {sender}
            for receiver in receivers:
                with suppress(OSError):
                    switch.sendto(frame, receiver)


if __name__ == "__main__":
    main(*sys.argv[1:])

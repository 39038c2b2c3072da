"""Hosts in network namespaces of their own, joined by links that delay, drop and pace IP packets.

This process routes the packets between TUN devices, so TCP's handshakes and retransmissions are
real, and no packet leaves the namespaces. They vanish with the process.
"""

import ctypes
import fcntl
import heapq
import itertools
import math
import os
import random
import select
import struct
import subprocess
import threading
import time
from typing import NamedTuple

CLONE_NEWNET = 0x40000000
TUNSETIFF = 0x400454CA
IFF_TUN = 0x0001
IFF_NO_PI = 0x1000

# A narrow link drops packets that would queue for longer.
MAX_QUEUE_SECONDS = 0.2

libc = ctypes.CDLL(None, use_errno=True)


class Link(NamedTuple):
    """One direction between two hosts."""

    delay: float = 0
    loss: float = 0
    bytes_per_second: float = math.inf


def check(status):
    if status != 0:
        raise OSError(ctypes.get_errno(), "cannot use network namespaces; run this as root")


class Network:
    def __init__(self, hosts):
        self.links = {}
        self.namespaces = {}
        self.devices = {}
        for host in hosts:
            check(libc.unshare(CLONE_NEWNET))
            self.namespaces[host] = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
            self.devices[host] = os.open("/dev/net/tun", os.O_RDWR)
            request = struct.pack("16sH", b"tun0", IFF_TUN | IFF_NO_PI)
            fcntl.ioctl(self.devices[host], TUNSETIFF, request)
            commands = [
                "link set lo up",
                f"address add {self.address(host)}/24 dev tun0",
                "link set tun0 up",
            ]
            subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)
        threading.Thread(target=self.route, daemon=True).start()

    @staticmethod
    def address(host):
        return f"192.0.2.{host}"

    def enter(self, host):
        """Moves the calling thread to a host."""
        check(libc.setns(self.namespaces[host], CLONE_NEWNET))

    def route(self):
        host_of = {device: host for host, device in self.devices.items()}
        in_flight = []
        sequence = itertools.count()
        busy_until = {}
        while True:
            timeout = max(0, in_flight[0][0] - time.monotonic()) if in_flight else None
            readable, _, _ = select.select(list(host_of), [], [], timeout)
            now = time.monotonic()
            for device in readable:
                packet = os.read(device, 65_536)
                is_ipv4 = packet[0] >> 4 == 4
                # The last byte of the destination address.
                destination = packet[19]
                if not is_ipv4 or destination not in self.devices:
                    continue
                pair = host_of[device], destination
                link = self.links.get(pair, Link())
                departure = max(now, busy_until.get(pair, now))
                if random.random() < link.loss or departure - now > MAX_QUEUE_SECONDS:
                    continue
                busy_until[pair] = departure + len(packet) / link.bytes_per_second
                arrival = busy_until[pair] + link.delay
                heapq.heappush(in_flight, (arrival, next(sequence), destination, packet))
            while in_flight and in_flight[0][0] <= now:
                _, _, destination, packet = heapq.heappop(in_flight)
                os.write(self.devices[destination], packet)

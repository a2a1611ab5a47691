"""Generate files for the differential fuzzer from the option tables, with typical editing errors."""

import random

from corotui.conf import options
from corotui.conf.options import Option
from corotui.conf.version import Version

ADDRESSES = (
    *("10.77.0.1", "10.77.0.2", "10.77.0.3", "127.0.0.1", "fd99::1", "fd99::2", "node1", "node2", "both3", "six2"),
    *("localhost", "nohost", "10.77.1", "010.1.1.1", "256.1.1.1", "", "239.1.1.1", "ff15::1", "10.77.0.1/24", "a b"),
)
NUMBERS = (
    *("0", "1", "2", "3", "7", "8", "29", "30", "50", "100", "101", "255", "256", "1000", "3000", "5405", "65535"),
    *("65536", "4294967295", "4294967296", "-1", "+5", "007", "0x10", "1.5", "", "abc", "12 3", "1 # note"),
)
PATHS = ("/etc/corosync/authkey", "/k/127", "/k/128", "/k", "/nowhere/x", "/tmp/x.log", "/tmp")
WORDS = ("", "x", "none", "YES", "yes # really", "a b")
LINES = (b"{", b"}", b"a", b"ab: 1", b"a b: 1", b"#", b"} # end", b"totem { version: 2 }", b"name: node1 # me")
TAILS = (b" ", b"\t", b"\r", b" # note", b"#x", b"\xc2\xa0", b" {", b"}", b" 1")
COLONS = (b":", b" : ", b"\t:\t", b" ", b"=", b" :")
RELEASE = Version(3, 1, 7)


class Grower:
    """Generates files. The same seed produces the same files."""

    def __init__(self, seed: int, corpus: tuple[bytes, ...] = ()) -> None:
        self.rng = random.Random(seed)
        self.corpus = corpus

    def file(self) -> bytes:
        """Return a file. Most are generated and plausible; some are taken from the corpus. Either may be damaged."""
        rng = self.rng
        data = "\n".join(self._lines()).encode() + rng.choice((b"\n", b"", b"\r\n"))
        if self.corpus and rng.random() < 0.2:
            data = rng.choice(self.corpus)
        for _ in range(rng.choice((0, 0, 0, 1, 2))):
            data = self._damage(data)
        return data

    def _lines(self) -> list[str]:
        rng = self.rng
        transport = rng.choice(("knet", "knet", "knet", "udpu", "udp"))
        lines = ["totem {", "version: 2", f"transport: {transport}", "cluster_name: c", *self._options("totem")]
        if rng.random() < 0.3:
            lines += ["interface {", f"linknumber: {rng.choice((0, 0, 1, 7, 8))}"]
            lines += [*self._options("totem.interface"), "}"]
        lines += ["}", "nodelist {"]
        links = rng.choice((1, 1, 2, 3)) if transport == "knet" else rng.choice((1, 1, 1, 2))
        for node in range(1, rng.choice((1, 2, 3, 12)) + 1):
            body = [f"name: node{node}", f"nodeid: {node}"]
            body += [f"ring{link}_addr: 10.{77 + link}.0.{node}" for link in range(links)]
            if rng.random() < 0.1:
                place = rng.randrange(len(body))
                body[place] = f"{body[place].partition(':')[0]}: {rng.choice((*ADDRESSES, *NUMBERS))}"
            if rng.random() < 0.05:
                del body[rng.randrange(len(body))]
            lines += ["node {", *body, "}"]
        lines.append("}")
        for section in ("quorum", "logging", "system", "resources", "uidgid"):
            if rng.random() < 0.3:
                lines += [f"{section} {{", *self._options(section), "}"]
        return lines

    def _options(self, section: str) -> list[str]:
        known = options.options_in_section(section, RELEASE)
        chosen = self.rng.sample(known, self.rng.choice((0, 0, 1, 2)))
        return [f"{option.name}: {self._value(option)}" for option in chosen]

    def _value(self, option: Option) -> str:
        words = {"number": NUMBERS, "address": ADDRESSES, "path": PATHS}.get(option.kind, WORDS)
        return self.rng.choice(option.values if option.values and self.rng.random() < 0.7 else words)

    def _damage(self, data: bytes) -> bytes:
        rng = self.rng
        lines = data.split(b"\n")
        place = rng.randrange(len(lines))
        match rng.randrange(7):
            case 0:
                del lines[place]
            case 1:
                lines.insert(place, rng.choice(lines))
            case 2:
                lines.insert(place, rng.choice(LINES))
            case 3:
                lines[place] += rng.choice(TAILS)
            case 4:
                lines[place] = rng.choice((b" ", b"\t", b"#", b"> ", b"\xef\xbb\xbf")) + lines[place]
            case 5:
                lines = [line + b"\r" for line in lines]
            case _:
                lines[place] = lines[place].replace(b": ", rng.choice(COLONS))
        return b"\n".join(lines)

"""The repositories of distributions that the tests cannot boot: their IDs, package names, split and settings.

The packages are empty, apart from a few programs. The facts do not come from corotui's table, but from these sources:

- RHEL 8 and 9: the names, versions and requirements in OpenELA's spec files. RHEL 10: the package lists of AlmaLinux
  10. The repository of libqb-devel is assumed. Repository IDs: the maps of Leapp and ELevate.
- Amazon Linux 2023: its release notes.
- SLES: the spec files of openSUSE, and the variables of community.sap_install. The module of each tool is assumed.
- Ubuntu: the Ubuntu Server documentation.

A package is written as `NAME [VERSION] [needs:NAME] [same:NAME] [provides:NAME] [replaces:NAME] [file:PATH]`.
`same` requires the package's own version.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

UNRELATED = "tzdata-test"
"""A package that any update of the system must update."""


@dataclass(frozen=True)
class Layout:
    """A distribution's release with one package manager."""

    os_release: str
    tool: str
    """One of "apt", "dnf", "dnf5" or "zypper"."""
    enabled: Mapping[str, list[str]]
    """The packages of each repository that a new machine has."""
    disabled: Mapping[str, list[str]] = field(default_factory=dict)
    """The repositories that are configured, but disabled."""
    extensions: Mapping[str, list[str]] = field(default_factory=dict)
    """The repositories that the operator has to add."""
    agent_package: str = "fence-agents-aws"
    """The package that has fence_aws, or ""."""

    @property
    def repositories(self) -> dict[str, list[str]]:
        return {**self.enabled, **self.disabled, **self.extensions}


def names(text: str) -> list[str]:
    return text.split()


COROSYNC = "file:/usr/sbin/corosync"
PACEMAKERD = "file:/usr/sbin/pacemakerd"
FENCE_AWS = "file:/usr/sbin/fence_aws"
FEDORA_TOOLS = names(
    "gcc glibc-devel make pkgconf-pkg-config tar gzip xz bzip2 cpio autoconf automake libtool rpm-build "
    f"libxml2-devel nss-devel openssl-devel lz4-devel libzstd-devel bzip2-devel xz-devel systemd-devel {UNRELATED}"
)


def red_hat(os_id: str, major: int, ids: str, tool: str = "dnf") -> Layout:
    """Return a release of RHEL or a rebuild. `ids` are those of BaseOS, AppStream, High Availability and CRB."""
    version, soname = ("1.0.3", "libqb.so.0") if major == 8 else ("2.0.6", "libqb.so.100")
    zlib = "zlib-ng-compat-devel provides:zlib-devel" if major == 10 else "zlib-devel"
    baseos = [*FEDORA_TOOLS, "lksctp-tools-devel", zlib]
    appstream = [f"corosynclib 3.1.7 needs:{soname}", "pacemaker-libs 2.1.6", "fence-agents-common 4.10.0"]
    cluster = [
        f"corosync 3.1.7 same:corosynclib needs:libknet1 needs:libknet1-crypto-nss-plugin {COROSYNC}",
        f"pacemaker 2.1.6 same:pacemaker-libs needs:corosync needs:resource-agents needs:{soname} {PACEMAKERD}",
        "libknet1 1.25",
        "libknet1-crypto-nss-plugin 1.25 same:libknet1",
        "resource-agents",
    ]
    builder = ["doxygen", "libknet1 1.25", "libknet1-devel 1.25 same:libknet1"]
    (baseos if major == 8 else appstream).append(f"libqb {version} provides:{soname}")
    (baseos if major == 8 else builder).append(f"libqb-devel {version} same:libqb")
    (appstream if major == 10 else cluster).append(f"fence-agents-aws 4.10.0 same:fence-agents-common {FENCE_AWS}")
    first, second, third, fourth = ids.format(major).split()
    os_release = f'ID={os_id}\nID_LIKE="rhel fedora"\nVERSION_ID={major}.4'
    return Layout(os_release, tool, {first: baseos, second: appstream}, {third: cluster, fourth: builder})


SUBSCRIBED = (
    "rhel-{0}-for-x86_64-baseos-rpms rhel-{0}-for-x86_64-appstream-rpms rhel-{0}-for-x86_64-highavailability-rpms "
    "codeready-builder-for-rhel-{0}-x86_64-rpms"
)
IN_EC2 = (
    "rhel-{0}-baseos-rhui-rpms rhel-{0}-appstream-rhui-rpms rhel-{0}-for-x86_64-highavailability-rhui-rpms "
    "codeready-builder-for-rhel-{0}-rhui-rpms"
)
AMAZON = Layout(
    "ID=amzn\nID_LIKE=fedora\nVERSION_ID=2023",
    "dnf",
    {"amazonlinux": [*FEDORA_TOOLS, "zlib-devel", "doxygen"]},
    extensions={
        "amazonlinux-2023.10": [
            f"corosync 3.1.7 same:corosynclib {COROSYNC}",
            "corosynclib 3.1.7",
            f"pacemaker 3.0.0 needs:corosync {PACEMAKERD}",
        ]
    },
    agent_package="",
)
SUSE_BASE = names(
    "glibc gcc glibc-devel make tar gzip xz bzip2 cpio autoconf automake libtool libxml2-devel mozilla-nss-devel "
    f"libopenssl-devel zlib-devel liblz4-devel libzstd-devel libbz2-devel xz-devel systemd-devel {UNRELATED}"
)
SUSE_CLUSTER = [
    f"pacemaker 2.1.7 needs:corosync needs:resource-agents {PACEMAKERD}",
    "resource-agents",
    "libqb100 2.0.8",
    "libqb-devel 2.0.8 same:libqb100",
]
SLES_15 = Layout(
    "ID=sles\nID_LIKE=suse\nVERSION_ID=15.6",
    "zypper",
    {"basesystem": [*SUSE_BASE, "pkg-config"]},
    extensions={
        "development-tools": ["rpm-build", "doxygen"],
        "ha": [
            *SUSE_CLUSTER,
            f"corosync 3.1.7 same:libcpg4 {COROSYNC}",  # the real one is 2.4.6; the node has only corosync 3
            "libcpg4 3.1.7",
            f"fence-agents 4.13.1 {FENCE_AWS}",
            "fence-agents-azure-arm 4.13.1 file:/usr/sbin/fence_azure_arm",
        ],
    },
    agent_package="fence-agents",
)
SLES_16 = Layout(
    "ID=sles\nID_LIKE=suse\nVERSION_ID=16.0",
    "zypper",
    {"sles": [*SUSE_BASE, "pkgconf-pkg-config provides:pkg-config", "rpm-build"]},
    extensions={
        "ha": [
            *SUSE_CLUSTER,
            f"corosync 3.1.7 same:corosync-libs {COROSYNC}",
            "corosync-libs 3.1.7",
            "libknet-devel 1.28",
            f"fence-agents-aws 4.16.0 same:fence-agents-common {FENCE_AWS}",
            "fence-agents-common 4.16.0",
        ]
    },
)


def ubuntu(version: str, *transitional: str) -> Layout:
    """Return a release of Ubuntu. `transitional` are further packages of universe."""
    main = [
        *names("gcc libc6-dev make pkg-config xz-utils dpkg-dev libxml2-dev libnss3-dev libssl-dev zlib1g-dev"),
        *names(f"liblz4-dev libzstd-dev libbz2-dev liblzma-dev libsystemd-dev {UNRELATED}"),
        f"corosync 3.1.7 {COROSYNC}",
        f"pacemaker 2.1.6 needs:corosync {PACEMAKERD}",
        "pacemaker-cli-utils 2.1.6",
        "resource-agents-base replaces:resource-agents",
        "fence-agents-base file:/usr/sbin/fence_ipmilan",
    ]
    universe = ["resource-agents-extra replaces:resource-agents", f"fence-agents-extra {FENCE_AWS}", *transitional]
    os_release = f"ID=ubuntu\nID_LIKE=debian\nVERSION_ID={version}"
    return Layout(os_release, "apt", {"main": main, "universe": universe}, agent_package="fence-agents-extra")


LAYOUTS = {
    "ubuntu-22.04": ubuntu(
        "22.04",
        "resource-agents needs:resource-agents-base needs:resource-agents-extra",
        "fence-agents needs:fence-agents-base needs:fence-agents-extra",
    ),
    "ubuntu-24.04": ubuntu("24.04"),
    "amazon-2023": AMAZON,
    "alma-8": red_hat("almalinux", 8, "baseos appstream ha powertools"),
    "rhel-9": red_hat("rhel", 9, SUBSCRIBED),
    "rhel-10-in-ec2": red_hat("rhel", 10, IN_EC2),
    "rocky-10-dnf5": red_hat("rocky", 10, "baseos appstream highavailability crb", "dnf5"),
    "sles-15": SLES_15,
    "sles-16": SLES_16,
}

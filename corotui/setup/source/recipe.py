"""Generate the shell commands that turn a release archive into packages.

Each component has its own directory on the build node. The directory name contains the component, its version and a
key derived from all inputs of the build. A finished step creates the file `done-STEP` there and is not repeated. Each
component is built against the staged trees of the earlier ones, so nothing is installed until everything is built.

Each component becomes one Debian package with a corotui-specific name, so that a distribution upgrade does not replace
it. The package provides, conflicts with and replaces the distribution's packages of the same libraries, so that
dependent packages keep working.
"""

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass

from corotui.cluster.commands import command, quote
from corotui.setup.source.build_plan import Platform, enables_sctp_by_either_option
from corotui.setup.source.releases import Release

_SYSTEMD_UNITS = {"deb": "/usr/lib/systemd/system", "prefix": "/etc/systemd/system"}


def needs_common(release: Release) -> bool:
    """True if the release must be compiled with -fcommon on gcc 10 and later.

    Such releases define the same global variable in several files and rely on the linker to merge the definitions.
    """
    return release.component == "corosync" and release.major < 3


def configure_options(release: Release, platform: Platform, package_format: str) -> tuple[str, ...]:
    """Return the ./configure options for a release. `package_format` is "deb", "rpm" or "prefix".

    The multiarch library directory of a Debian package is not included, because only the build node can determine it.
    """
    directories = {
        "deb": ("--prefix=/usr", "--sysconfdir=/etc", "--localstatedir=/var", "--disable-static"),
        "rpm": (),
        "prefix": ("--prefix=/usr/local", "--sysconfdir=/etc", "--localstatedir=/var", "--disable-static"),
    }[package_format]
    return (*directories, *_features(release, platform, package_format))


def _features(release: Release, platform: Platform, package_format: str) -> tuple[str, ...]:
    if release.component == "kronosnet":
        return _kronosnet_features(release, package_format)
    if release.component == "libqb":
        return ()
    units = _SYSTEMD_UNITS.get(package_format)
    series = release.major
    options: list[str] = []
    if platform.systemd and (series > 1 or release.component != "corosync"):
        options.append("--enable-systemd")
        if units:
            options.append(f"--with-systemddir={units}")
    else:
        options.append("--with-initddir=/etc/init.d")
    if release.component == "corosync":
        options += ["--enable-nss"] if series == 1 else ["--enable-xmlconf"]
        options += [f"--with-initconfigdir={'/etc/sysconfig' if package_format == 'rpm' else '/etc/default'}"]
        if needs_common(release):
            options.append("CFLAGS=-g -O2 -fcommon")
    return tuple(options)


def _kronosnet_features(release: Release, package_format: str) -> tuple[str, ...]:
    options = ["--disable-man", "--disable-libnozzle"]
    if not enables_sctp_by_either_option(release):
        options.append("--disable-libknet-sctp")
    options.append("--disable-compress-lzo2")
    if release.is_at_least("1.34"):
        # The dissector is on by default, and needs the headers of Wireshark 4.6, which few distributions have.
        options.append("--disable-wireshark-dissector")
    if package_format == "rpm":
        options.append("--disable-rpm-debuginfo")
    return tuple(options)


RECIPE = 2
"""The recipe version. Increment it when a change to the commands invalidates earlier build results."""

SECONDS = {"libqb": 18, "kronosnet": 12, "corosync": 30, "corosync-qdevice": 20}
"""Build time of each component in seconds, measured on two cores. `make rpm` takes 2.5 times as long."""


@dataclass(frozen=True, slots=True)
class Job:
    """The build of one component for one platform."""

    release: Release
    platform: Platform
    package_format: str
    """The package format: "deb", "rpm" or "prefix"."""
    base: str
    """The directory on the build node that contains the directories of all jobs."""
    dependencies: tuple[Job, ...] = ()
    """The jobs that build the libraries this job needs. It is compiled against their staging directories."""

    @property
    def key(self) -> str:
        """A 12-digit hexadecimal hash of the archive, the recipe, the platform and the dependencies."""
        parts = (
            str(RECIPE),
            self.release.sha256,
            self.package_format,
            self.platform.label,
            str(self.platform.systemd),
            *configure_options(self.release, self.platform, self.package_format),
            *(dependency.key for dependency in self.dependencies),
        )
        return hashlib.sha256("\0".join(parts).encode()).hexdigest()[:12]

    @property
    def folder(self) -> str:
        """The job's directory on the build node."""
        return f"{self.base}/{self.release.component}-{self.release.version}-{self.key}"

    @property
    def source(self) -> str:
        """The directory of the unpacked archive."""
        return f"{self.folder}/src/{self.release.component}-{self.release.version}"

    @property
    def seconds(self) -> float:
        """Expected duration in seconds."""
        return SECONDS[self.release.component] * (2.5 if self.package_format == "rpm" else 1)


@dataclass(frozen=True, slots=True)
class BuildStep:
    """One step of a build job, such as running ./configure."""

    name: str
    """The name of the step: "unpack", "configure", "make" or "package"."""
    command: str
    """The shell command line that performs the step."""


def make_jobs(releases: Sequence[Release], platform: Platform, package_format: str, base: str) -> tuple[Job, ...]:
    """Return one job per release, in build order. Each job depends on all earlier jobs."""
    jobs: list[Job] = []
    for release in releases:
        jobs.append(Job(release, platform, package_format, base, tuple(jobs)))
    return tuple(jobs)


def job_keys(releases: Sequence[Release], platform: Platform, package_format: str) -> tuple[str, ...]:
    """Return the key (a hash of the build inputs) of each release's build job.

    The keys do not depend on the build directory.
    """
    return tuple(job.key for job in make_jobs(releases, platform, package_format, ""))


# Distribution packages that a built package replaces, besides the library packages derived from the sonames.
_REPLACED_PACKAGES = {
    "libqb": ("libqb-dev", "libqb-tools"),
    "kronosnet": ("libknet-dev",),
    "corosync": ("corosync", "corosync-notifyd"),
    "corosync-qdevice": ("corosync-qdevice", "corosync-qnetd"),
}
_SUMMARY = {
    "libqb": "IPC and logging library for client-server applications",
    "kronosnet": "network layer for links between cluster nodes",
    "corosync": "cluster engine",
    "corosync-qdevice": "quorum device and its server",
}

SCRIPT_NAME = "package.sh"
# Runs in the job's directory as the build account. `package_command` sets its variables in the environment.
SCRIPT = r"""umask 022
( cd root && find . -type f \( -name '*.so*' -o -path './usr/sbin/*' -o -path './usr/bin/*' \) \
    -exec strip --strip-unneeded {} + 2>/dev/null || : )
rm -f root/usr/bin/doxygen2man root/usr/share/man/man1/doxygen2man.1
# The init script of corosync 1.4 lists no runlevels, and Debian cannot enable a service without them.
for init in root/etc/init.d/*; do
    [ -f "$init" ] || continue
    sed -i -e 's/^# Default-Start:[[:space:]]*$/# Default-Start: 2 3 4 5/' \
        -e 's/^# Default-Stop:[[:space:]]*$/# Default-Stop: 0 1 6/' "$init"
done
rm -rf root/DEBIAN debian && mkdir root/DEBIAN debian
printf 'Source: %s\n\nPackage: %s\nArchitecture: any\n' "$name" "$name" > debian/control
: > root/DEBIAN/shlibs
libraries=
for so in root/usr/lib/*/lib*.so.[0-9]*; do
    [ -L "$so" ] || continue
    base=${so##*/}
    library=${base%%.so.*}
    number=${base##*.so.}
    case $number in *.*) continue ;; esac
    echo "$library $number $name (>= $version)" >> root/DEBIAN/shlibs
    debian=$(echo "$library" | tr _ -)
    libraries="$libraries $debian$number $debian${number}t64 $debian-dev"
done
[ -s root/DEBIAN/shlibs ] || rm root/DEBIAN/shlibs
find root/etc -type f 2>/dev/null | sed 's#^root##' > root/DEBIAN/conffiles
[ -s root/DEBIAN/conffiles ] || rm root/DEBIAN/conffiles
echo 'activate-noawait ldconfig' > root/DEBIAN/triggers
depends=$(find root -type f \( -name '*.so*' -o -path 'root/usr/sbin/*' -o -path 'root/usr/bin/*' \) -print |
    while read -r file; do head -c 4 "$file" | grep -q ELF && echo "$file"; done |
    xargs dpkg-shlibdeps -O "-x$name" -Sroot $needs --warnings=0)
provides= conflicts=
for other in $(echo $replaced $libraries | tr ' ' '\n' | sort -u); do
    provides="$provides, $other (= $version)"
    conflicts="$conflicts, $other"
done
cat > root/DEBIAN/control <<CONTROL
Package: $name
Version: $version
Architecture: $(dpkg-architecture -qDEB_HOST_ARCH)
Maintainer: corotui <root@localhost>
Installed-Size: $(du -sk root | cut -f 1)
Depends: ${depends#shlibs:Depends=}
Provides: ${provides#, }
Conflicts: ${conflicts#, }
Replaces: ${conflicts#, }
Section: admin
Priority: optional
Corotui-Build: $key
Description: $component, $summary
 Built by corotui from the release archive.
CONTROL
sed -i '/^Depends: $/d' root/DEBIAN/control
( cd root && find . -path ./DEBIAN -prune -o -type f -printf '%P\0' | xargs -0 -r md5sum > DEBIAN/md5sums )
dpkg-deb --root-owner-group --build root out
"""


def package_name(component: str) -> str:
    """Return the package name for a component, such as "corotui-libqb"."""
    return f"corotui-{component}"


def package_version(upstream: str) -> str:
    """Return the package version, such as "3.1.7-0corotui1", which satisfies ">= 3.1.7"."""
    return f"{upstream}-0corotui1"


def package_command(job: Job) -> str:
    """Return the command that packs the job's root/ directory into a Debian package in out/.

    The packaging script (SCRIPT) must already be in the job's directory under the name SCRIPT_NAME.
    """
    component = job.release.component
    settings = {
        "name": package_name(component),
        "version": package_version(job.release.version),
        "component": component,
        "key": job.key,
        "summary": _SUMMARY[component],
        "replaced": " ".join(_REPLACED_PACKAGES[component]),
        "needs": " ".join(f"-S{dependency.folder}/root" for dependency in job.dependencies),
    }
    head = " ".join(f"{key}={quote(value)}" for key, value in settings.items())
    return f"{head} sh -eu {SCRIPT_NAME}"


# Skip test programs and examples, which `make` builds but does not install. kronosnet alone has about a hundred.
_NO_TESTS = "noinst_PROGRAMS="


def build_steps(job: Job, cores: int) -> tuple[BuildStep, ...]:
    """Return all steps of a job in order, including those that are already done."""
    make = {"deb": _make, "prefix": _make, "rpm": _make_rpm}[job.package_format]
    package = {"deb": _package_deb, "prefix": _package_prefix, "rpm": _package_rpm}[job.package_format]
    raw = (
        BuildStep("unpack", _unpack(job)),
        BuildStep("configure", _configure(job)),
        BuildStep("make", make(job, cores)),
        BuildStep("package", package(job)),
    )
    return tuple(BuildStep(step.name, _with_done_marker(job, step)) for step in raw)


def _with_done_marker(job: Job, step: BuildStep) -> str:
    return f"cd {quote(job.folder)} && {step.command} && touch {quote(f'{job.folder}/done-{step.name}')}"


def _unpack(job: Job) -> str:
    archive = quote(job.release.archive)
    source = quote(job.source)
    return (
        f"echo {quote(f'{job.release.sha256}  {job.release.archive}')} | sha256sum -c - && "
        f"rm -rf src && mkdir -p {source} && tar -xf {archive} -C {source} --strip-components=1 --no-same-permissions"
    )


def _configure(job: Job) -> str:
    # An archive created from a git checkout has no ./configure script.
    generate = f"echo {quote(job.release.version)} > .tarball-version && nice ./autogen.sh"
    # Disable groff to skip the HTML manual pages. They are not installed, and Debian's groff-base cannot create them.
    # `make rpm` re-runs configure; `-C` caches the first run's results.
    cache = ("-C",) if job.package_format == "rpm" else ()
    words = command(
        "./configure", *cache, "ac_cv_prog_GROFF=", *configure_options(job.release, job.platform, job.package_format)
    )
    if job.package_format == "deb":
        words += ' --libdir="/usr/lib/$(dpkg-architecture -qDEB_HOST_MULTIARCH)"'
    return f"cd {quote(job.source)} && {{ [ -e configure ] || {{ {generate}; }}; }} && {_environment(job)}nice {words}"


def _environment(job: Job) -> str:
    if not job.dependencies:
        return ""
    path = ":".join(f"{dependency.folder}/pc" for dependency in job.dependencies)
    return f"PKG_CONFIG_PATH={quote(path)} "


def _make(job: Job, cores: int) -> str:
    # Clean first: a killed make can leave a truncated object file that the next make treats as up to date.
    make = f"make clean >/dev/null && nice make -j{cores} V=0 {_NO_TESTS}"
    return f"cd {quote(job.source)} && {make} && {_stage(job)}"


def _stage(job: Job) -> str:
    root = quote(f"{job.folder}/root")
    return (
        f"rm -rf {root} && make install {_NO_TESTS} DESTDIR={root} && find {root} -name '*.la' -delete && "
        f"rm -rf {root}/usr/share/doc/*/html {root}/var/run {root}/run && {_copy_pkgconfig(job)}"
    )


def _copy_pkgconfig(job: Job) -> str:
    """Return a command that copies the pkg-config files and rewrites their paths to point to the staging directory.

    Dependent components use the copies to find the library before it is installed.
    """
    return (
        f"cd {quote(job.folder)} && rm -rf pc && mkdir pc && for f in $(find root -name '*.pc'); do "
        'sed "s#^\\([a-z_]*\\)=/usr#\\1=$PWD/root/usr#" "$f" > "pc/${f##*/}" || exit 1; done'
    )


def _package_deb(job: Job) -> str:
    return f"cd {quote(job.folder)} && rm -rf out && mkdir out && {package_command(job)}"


def _package_prefix(job: Job) -> str:
    name = quote(f"{job.release.component}-{job.release.version}-{job.key}.tar.gz")
    return f"rm -rf out && mkdir out && tar -C root --owner=0 --group=0 -czf out/{name} ."


def _make_rpm(job: Job, cores: int) -> str:
    """Return the `make rpm` command. It needs --nodeps, because the libraries are staged but not installed."""
    source_folder = quote(job.source)
    options = ["--nodeps", "--without", "check", "--without", "testsrpm"]
    for name, value in (
        *((name, job.source) for name in ("_sourcedir", "_specdir", "_builddir", "_srcrpmdir", "_rpmdir")),
        ("debug_package", "%{nil}"),
        ("_smp_mflags", f"-j{cores}"),
        ("_buildrootdir", f"{job.folder}/buildroot"),
    ):
        options += ["--define", f"{name} {value}"]
    if needs_common(job.release):  # the spec file runs configure again with the distribution's flags
        options += ["--define", "optflags %(rpm --eval %%{optflags}) -fcommon"]
    features = []
    if job.platform.systemd and job.release.component.startswith("corosync"):
        features.append("systemd")
    if job.release.component == "corosync" and job.release.major > 1:
        features.append("xmlconf")
    with_list = " ".join(f"--with {feature}" for feature in features)
    words = command("make", "rpm", _NO_TESTS, f"RPMBUILDOPTS={command(*options)}", f"WITH_LIST={with_list}")
    return f"cd {source_folder} && ac_cv_prog_GROFF= {_environment(job)}nice {words}"


def _package_rpm(job: Job) -> str:
    return (
        f"rm -rf out root && mkdir out root && find {quote(job.source)} -name '*.rpm' ! -name '*.src.rpm' "
        "! -name '*-debuginfo-*' ! -name '*-debugsource-*' -exec cp {} out/ \\; && "
        '( cd root && for f in ../out/*.rpm; do rpm2cpio "$f" | cpio -idm --quiet || exit 1; done ) && '
        f"rm -f out/*-devel-*.rpm out/*-vqsim-*.rpm out/doxygen2man-*.rpm && {_copy_pkgconfig(job)}"
    )

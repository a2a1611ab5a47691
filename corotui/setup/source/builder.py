"""Build packages on the build node under the build account. An interrupted build resumes at the unfinished step."""

import hashlib
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from corotui.cluster.commands import command, quote
from corotui.cluster.events import EventSink, ProgressState, StepAdvanced, StepChanged
from corotui.cluster.text import lines_of
from corotui.directory.files import make_folder, replace_file
from corotui.errors import CommandError, CommandTimeoutError, CorotuiError, NodeUnreachableError, WorkError
from corotui.setup.source import recipe
from corotui.setup.source.archives import fetch_on_node
from corotui.setup.source.build_log import find_missing, first_error, install_advice
from corotui.setup.source.build_user import BuildUser
from corotui.setup.source.package_store import Package, PackageStore
from corotui.setup.source.recipe import BuildStep, Job, build_steps
from corotui.ssh.fanout import gather_or_raise
from corotui.ssh.shell import CommandResult, Shell
from corotui.stack.facts.model import Os

ALREADY_BUILT = "already built"
DISK_FULL = "No space left on device (the disk of the build node is full)"
STEP_TIMEOUT = 3600.0  # seconds for one step
LARGEST_PACKAGE = 64 << 20  # bytes
LOG_LINES_KEPT = 5000  # lines
_DISK_FULL_KIB = 2048  # with less free space than this, a failure is attributed to a full disk
_FILE_NAME = re.compile(r"\w[\w.+~:-]*")
_CONFIG_LOG_BYTES = 200_000  # the last check is followed by about 20 kB of variables


@dataclass(frozen=True, slots=True)
class Builder:
    """Runs builds on a build node whose build account and build dependencies are already set up."""

    shell: Shell
    os: Os
    build_user: BuildUser
    logs: Path
    """The local directory for build logs."""
    report: EventSink
    archives: Mapping[str, Path]
    """Local archive paths by component. The build node downloads any other archives itself."""
    mirror: str = ""
    """The location that the build node tries first when it downloads an archive."""

    async def build(self, jobs: Sequence[Job], store: PackageStore) -> tuple[Package, ...]:
        """Build all jobs and return their packages in order. Skip jobs whose packages are in the store.

        Raises WorkError with the cause found in the build log. The next call does not repeat completed steps.
        """
        packages: list[Package] = []
        for job in jobs:
            packages += await self._build_job(job, store)
        return tuple(packages)

    async def _build_job(self, job: Job, store: PackageStore) -> tuple[Package, ...]:
        cached = store.load(job.key)
        done = await self._completed_steps(job)
        if cached and "package" in done:
            self._report_step(job, ProgressState.SKIPPED, ALREADY_BUILT)
            return cached
        try:
            if "unpack" not in done:
                await self._provide_archive(job)
            if job.package_format == "deb" and "package" not in done:
                await self._write(job, recipe.SCRIPT_NAME, recipe.SCRIPT.encode())
            steps = build_steps(job, self.build_user.cores)
            for number, step in enumerate(steps):
                if step.name not in done:
                    self._report_step(
                        job, ProgressState.RUNNING, f"{step.name}; the component takes about {job.seconds:.0f} s"
                    )
                    self.report(
                        StepAdvanced(
                            step=job.release.component,
                            node=self.shell.node,
                            done=number,
                            total=len(steps),
                            phase=step.name,
                        )
                    )
                    await self._step(job, step)
            packages = await self._collect(job, store)
        except NodeUnreachableError as lost:
            self._report_step(job, ProgressState.FAILED, lost.what)
            lost.changed = self._state_after_failure
            lost.next_step = "When the node is reachable, try again to resume the build."
            raise
        except CorotuiError as failed:
            self._report_step(job, ProgressState.FAILED, failed.what)
            raise
        self._report_step(job, ProgressState.DONE, ", ".join(package.file for package in packages))
        return packages

    @property
    def _state_after_failure(self) -> str:
        return f"Completed build steps are kept on {self.shell.node}. No built package was installed."

    async def _run(
        self, line: str, *, stdin: bytes | None = None, timeout: float = 30.0, limit: int = 1 << 20
    ) -> CommandResult:
        """Run a command line as the build account."""
        line = self.build_user.command(line)
        return await self.shell.run(line, stdin=stdin, privileged=True, timeout=timeout, limit=limit)

    async def _completed_steps(self, job: Job) -> set[str]:
        folder = quote(job.folder)
        line = f"umask 077; mkdir -p {folder} && cd {folder} && ls -d done-* 2>/dev/null; :"
        listed = (await self._run(line)).expect()
        done: set[str] = set()
        present = set(listed.text.split())
        for name in ("unpack", "configure", "make", "package"):  # a step counts only if all earlier steps are done
            if f"done-{name}" not in present:
                break
            done.add(name)
        return done

    async def _provide_archive(self, job: Job) -> None:
        archive = job.release.archive
        if (path := self.archives.get(job.release.component)) is not None:
            self._report_step(job, ProgressState.RUNNING, f"uploading {archive}")
            await self._write(job, archive, path.read_bytes())
        else:
            self._report_step(job, ProgressState.RUNNING, f"downloading {archive}")
            file = f"{job.folder}/{archive}"
            await fetch_on_node(self.shell, self.build_user, job.release, file, mirror=self.mirror)

    async def _write(self, job: Job, name: str, data: bytes) -> None:
        line = f"cat > {quote(f'{job.folder}/{name}')}"
        result = await self._run(line, stdin=data, timeout=60 + len(data) / 50_000)
        if not result.ok:
            raise await self._build_failure(job, "send", lines_of(result.error_text or result.text))

    async def _step(self, job: Job, step: BuildStep) -> None:
        lines: list[str] = []
        try:
            async with self.shell.stream(
                self.build_user.command(step.command), privileged=True, timeout=STEP_TIMEOUT
            ) as output:
                async for line in output:
                    lines.append(line)
                    if len(lines) > LOG_LINES_KEPT * 10:
                        del lines[LOG_LINES_KEPT:-LOG_LINES_KEPT]
        except CommandError as failed:
            raise await self._build_failure(job, step.name, lines or lines_of(failed.output)) from failed
        except CommandTimeoutError as timeout:
            raise await self._build_failure(
                job, step.name, [f"timed out after {STEP_TIMEOUT / 60:.0f} minutes"]
            ) from timeout
        self._log(job, step.name, lines)

    async def _disk_is_full(self, job: Job) -> bool:
        """True if the build directory's disk is full. On a full disk, configure reports a misleading error."""
        try:
            result = await self._run(command("df", "-Pk", job.folder))
        except CorotuiError:
            return False
        fields = lines_of(result.text)[-1].split() if result.ok and result.text else []
        return len(fields) > 3 and fields[3].isdigit() and int(fields[3]) < _DISK_FULL_KIB

    async def _config_log(self, job: Job) -> Sequence[str]:
        """Return the end of config.log, or no lines if it cannot be read."""
        try:
            result = await self._run(command("tail", "-c", str(_CONFIG_LOG_BYTES), f"{job.source}/config.log"))
        except CorotuiError:
            return ()
        return lines_of(result.text) if result.ok else ()

    async def _build_failure(self, job: Job, step: str, lines: Sequence[str]) -> WorkError:
        """Save the output of a failed step and return an error that quotes the cause."""
        self._log(job, step, lines)
        cause = first_error(lines)
        remedy = "Fix the problem"
        if await self._disk_is_full(job):
            cause = DISK_FULL
        elif missing := find_missing(lines, await self._config_log(job) if step == "configure" else ()):
            remedy = install_advice(missing, self.os, self.shell.node)
        return WorkError(
            f"The {step} step of the {job.release.label} build failed: {cause}".rstrip(".: ") + ".",
            node=self.shell.node,
            changed=self._state_after_failure,
            next_step=f"The full output is in {self._log_path(job, step)}. "
            f"{remedy}, then try again to resume the build.",
        )

    async def _collect(self, job: Job, store: PackageStore) -> tuple[Package, ...]:
        listed = (await self._run(command("ls", f"{job.folder}/out"))).expect()
        names = [name for name in lines_of(listed.text) if _FILE_NAME.fullmatch(name)]
        if not names:
            raise await self._build_failure(job, "package", ["no package was produced"])
        packages = await gather_or_raise([self._fetch_package(job, name) for name in names])
        store.save(job.key, packages)
        return tuple(package for package, _ in packages)

    async def _fetch_package(self, job: Job, file: str) -> tuple[Package, bytes]:
        path = f"{job.folder}/out/{file}"
        result = await self._run(command("cat", path), limit=LARGEST_PACKAGE, timeout=600)
        data = result.expect().stdout
        name, version, mark = await self._identity(job, path)
        sha256 = hashlib.sha256(data).hexdigest()
        return Package(job.release.component, name, version, job.key, file, sha256, len(data), mark), data

    async def _identity(self, job: Job, path: str) -> tuple[str, str, str]:
        if job.package_format != "rpm":
            return recipe.package_name(job.release.component), recipe.package_version(job.release.version), job.key
        query = command("rpm", "-qp", "--qf", "%{NAME} %{VERSION}-%{RELEASE} %{SIGMD5}\\n", path)
        words = (await self._run(f"{query} 2>/dev/null")).expect().text.split()
        if len(words) != 3:
            raise await self._build_failure(job, "package", ["rpm cannot read the built package"])
        return words[0], words[1], words[2]

    def _log_path(self, job: Job, step: str) -> Path:
        return self.logs / f"{self.shell.node}-{job.release.component}-{step}.log"

    def _log(self, job: Job, step: str, lines: Sequence[str]) -> None:
        with suppress(OSError, WorkError):  # a log that cannot be written must not fail the build
            make_folder(self.logs, mode=0o700)
            text = "\n".join(lines) + "\n"
            replace_file(self._log_path(job, step), text.encode("utf-8"), mode=0o600, durable=False)

    def _report_step(self, job: Job, state: ProgressState, detail: str) -> None:
        self.report(
            StepChanged(
                step=job.release.component,
                state=state,
                node=self.shell.node,
                detail=detail,
                limit=STEP_TIMEOUT if state is ProgressState.RUNNING else None,
            )
        )

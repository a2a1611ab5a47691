"""The dialogs that choose a release, its location and its checksum."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial

from textual.widget import Widget

from corotui.cluster.model import Install, InstallMethod, sha256_fault
from corotui.console.dialogs.base import Sheet
from corotui.console.dialogs.fields import FieldError, FormFields
from corotui.console.dialogs.forms import Form
from corotui.console.dialogs.picking import PickDialog
from corotui.console.widgets import RowList
from corotui.errors import UsageError
from corotui.setup.source.archives import UnverifiedArchive
from corotui.setup.source.releases import (
    Release,
    end_of_fixes,
    named_release,
    read_manifest,
    required_components,
    selectable_releases,
    version_to_build,
)
from corotui.setup.source.settings import own_corosync, parse_location, with_archive, without_archive
from corotui.views.layout import RenderContext, Row, faint, mark, sections
from corotui.views.software import checksum_source

_DETAIL_LINES = 6


class ReleaseList(PickDialog[str]):
    """Returns the chosen corosync version, or "" if the operator cancels."""

    max_width = 90

    def __init__(self, install: Install) -> None:
        super().__init__("Choose a corosync release", back="cancel", button="choose")
        self._releases = {release.version: release for release in selectable_releases(install)}
        self._current = version_to_build(install)
        self._details = RowList(focusable=False)
        self._details.styles.height = _DETAIL_LINES

    def list_height(self, room: int) -> int:
        return super().list_height(max(2, room - _DETAIL_LINES))

    def fields(self) -> Sequence[Widget]:
        return [self.pick_list, self._details]

    def body(self, context: RenderContext) -> Sequence[Row]:
        return self._render_table(context)[:1]

    def entries(self, context: RenderContext) -> Sequence[Row]:
        return self._render_table(context)[1:]

    def _render_table(self, context: RenderContext) -> list[Row]:
        manifest = read_manifest()
        lines = []
        for version, release in self._releases.items():
            series = manifest.series_of(release)
            count = manifest.count_vulnerabilities(release)
            vulnerabilities = "not tracked" if count is None else f"{count} known"
            if series is None:
                lines.append((version, "unknown", vulnerabilities, ""))
            else:
                lines.append((version, manifest.fixes_of(series), vulnerabilities, series.features))
        return context.table(("release", "fixes", "vulnerabilities", "features"), lines, self._releases)

    def on_mount(self) -> None:
        self.update_content()
        self.pick_list.select(self._current)

    def on_option_list_option_highlighted(self) -> None:
        self.update_content()

    def update_content(self) -> None:
        super().update_content()
        context = self.body_context
        release = self._releases[str(self.pick_list.selected)]
        rows = [Row(context.rule(release.label))]
        if series := read_manifest().series_of(release):
            rows += context.text(series.description)
        known = read_manifest().vulnerabilities_of_version(release)
        if warning := end_of_fixes(release):
            cves = ", ".join(cve for vulnerability in known for cve in vulnerability.cves)
            rows += context.text(f"{warning} It has at least {cves}.", first=mark("needs"))
        else:
            for vulnerability in known:
                rows += context.text(vulnerability.phrase, first=mark("needs"))
        rows.append(Row(faint(f"Checksum: {checksum_source(release)}.").truncate(context.width)))
        self._details.set_rows(rows)

    def choose(self, key: str) -> None:
        self.answer(str(self.pick_list.selected) if key == "enter" else "")


def _check_location(text: str, *, is_directory: bool) -> str:
    """A URL gets no tick, because it is not fetched yet."""
    try:
        location = text and parse_location(text, is_directory=is_directory)
    except UsageError as error:
        raise FieldError(error.what, "not valid" if "://" in text else "not found") from None
    return "found" if location.startswith("/") else ""


class SourceForm(Form):
    """Prompts for an archive, its checksum and a mirror."""

    def __init__(self, install: Install, save: Callable[[Install, Release | None], object], draft: str = "") -> None:
        """`save` receives the new settings, and the archive whose checksum the operator has yet to confirm, if any.

        `draft` is the location of an archive that was entered earlier, but not saved.
        """
        version = version_to_build(install)
        self._install = replace(install, method=InstallMethod.SOURCE, version=version)
        self._own = own_corosync(install, version)
        self._save = save
        values = {"archive": draft, "mirror": install.mirror}
        if self._own is not None and not draft:
            values |= {"archive": self._own.urls[0], "checksum": self._own.sha256}
        hints = {
            "archive": "URL or local path",
            "checksum": "SHA-256 of the archive",
            "mirror": "URL or local directory that has all archives",
        }
        text = (
            "All fields are optional. The mirror is tried before the projects' sites. If no checksum is known, "
            "corotui will show the archive's checksum for you to confirm. Tab: next field. Ctrl+U: clear."
        )
        checks = {
            "archive": partial(_check_location, is_directory=False),
            "mirror": partial(_check_location, is_directory=True),
        }
        fields = FormFields(hints, values, paths=("archive", "mirror"), checks=checks)
        super().__init__("Archive and mirror", text, "save", fields, self._submit)

    @contextmanager
    def _checking(self, field: str) -> Iterator[None]:
        try:
            yield
        except UsageError as error:
            raise self.refuse(field, error.what) from None

    def _submit(self, values: Mapping[str, str]) -> None:
        release = self._parse_release(values["archive"], values["checksum"].lower())
        mirror = values["mirror"] and parse_location(values["mirror"], is_directory=True)
        install = replace(self._install, mirror=mirror)
        if release is None:
            self._save(install if self._own is None else without_archive(install, self._own), None)
        elif release.sha256:
            self._save(with_archive(install, release), None)
        elif release.component == "corosync":
            self._save(replace(install, version=release.version), release)
        else:
            self._save(install, release)

    def _parse_release(self, location: str, checksum: str) -> Release | None:
        """Return the archive that the fields describe, or None if both are empty."""
        if not location and not checksum:
            return None
        release = self._parse_archive(location)
        own = self._own
        if own is not None and checksum == own.sha256 and release.label != own.label:
            checksum = ""  # the field still has the checksum of the previous archive
        if checksum and (fault := sha256_fault(checksum)):
            raise self.refuse("checksum", f"This {fault}.")
        listed = read_manifest().find(release.component, release.version)
        if not checksum and listed is not None and listed.archive == release.archive:
            checksum = listed.sha256
        return replace(release, sha256=checksum)

    def _parse_archive(self, location: str) -> Release:
        if not location:
            listed = read_manifest().find("corosync", self._install.version)
            if listed is None:
                raise self.refuse("archive", f"Enter the location of corosync {self._install.version}.")
            return listed
        with self._checking("archive"):
            release = named_release(parse_location(location, is_directory=False))
            if release.component == "corosync":
                required_components(release.version)
        return release


def checksum_dialog(archive: UnverifiedArchive) -> Sheet:
    """Return the prompt for a checksum that corotui has only calculated. Its result is "y" or "n"."""
    release = archive.release
    listed = read_manifest().find(release.component, release.version)
    compare = ["Compare it with the checksum from the publisher of the archive."]
    if listed is not None and listed.signature:
        folder = listed.urls[0].rpartition("/")[0]
        compare = ["Compare it with the checksum that the project publishes in:", f"{folder}/"]
    warning = "This checksum is unverified: corotui has only calculated it from this file."
    effect = "If you accept it, corotui stores it in cluster.toml. The archive's code will run as root on the nodes."

    def body(context: RenderContext) -> list[Row]:
        found = context.text(f"{archive.origin} ({release.size:,} bytes)", first="file     ")
        found += context.text(release.sha256, style="strong", first="SHA-256  ")
        advice = context.text(warning, first=mark("needs")) + context.text(*compare, first="  ")
        return sections(found, advice, context.note(effect))

    return Sheet(f"Confirm the checksum of {release.label}", body, n="cancel", y="accept the checksum")

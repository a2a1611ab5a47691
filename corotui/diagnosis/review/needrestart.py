"""Finds out whether needrestart would restart corosync or Pacemaker after an unattended upgrade."""

from collections.abc import Mapping

from corotui.cluster.reading import Absent, Unread
from corotui.cluster.text import lines_of
from corotui.patterns import regex
from corotui.ssh.remote_script import OutputSection, read_section

# needrestart's configuration is Perl, so Perl evaluates it. The first matching pattern of override_rc decides, as in
# /usr/sbin/needrestart. That program is not called, because it scans all processes and may restart services.
NEEDRESTART_QUERY = r"""
needrestart_settings() {
    command -v needrestart >/dev/null && command -v unattended-upgrade >/dev/null || return 0
    if [ -d /run/systemd/system ]; then
        timer=$(limit 5 systemctl show -p ActiveState apt-daily-upgrade.timer) || return
        echo "$timer"
    fi
    limit 5 apt-config dump APT::Periodic DPkg::Post-Invoke || return
    limit 5 perl -e '
        our %nrconf = (verbosity => 0, blacklist_rc => [], override_rc => {});
        do $ARGV[0];
        exit 1 if $@ or not -r $ARGV[0];
        print "mode=$nrconf{restart}\n";
        for my $name ("corosync", "pacemaker") {
            next if grep { "$name.service" =~ /$_/ } @{$nrconf{blacklist_rc}};
            my ($rule) = grep { "$name.service" =~ /$_/ } sort keys %{$nrconf{override_rc}};
            print "unit=$name\n" if defined $rule ? $nrconf{override_rc}{$rule} : !$nrconf{defno};
        }' /etc/needrestart/needrestart.conf
}
section needrestart needrestart_settings
"""

_HOOK = regex(r'^DPkg::Post-Invoke:: .*&& \S*/apt-pinvoke([^|;"]*)')
_MODE_OPTION = regex(r" -r ?([ail])\b")
_INTERVAL = regex(r'^APT::Periodic::Unattended-Upgrade "(?!0*[smhd]?")')


def restarted_units(sections: Mapping[str, OutputSection]) -> tuple[str, ...] | Unread:
    """Return the units, among corosync and pacemaker, that needrestart may restart without an operator."""
    units = read_section(sections, "needrestart", _parse)
    if isinstance(units, Absent):  # the query succeeds if needrestart is not installed
        return Unread("the query failed")
    return units


def _parse(text: str) -> tuple[str, ...]:
    lines = lines_of(text)
    if not _upgrades_unattended(lines) or not _restarts_without_prompt(lines):
        return ()
    return tuple(unit for unit in ("corosync", "pacemaker") if f"unit={unit}" in lines)


def _upgrades_unattended(lines: list[str]) -> bool:
    """The conditions are those of /usr/lib/apt/apt.systemd.daily. Without systemd, cron starts that script."""
    if "ActiveState=inactive" in lines or 'APT::Periodic::Enable "0";' in lines:
        return False
    return any(_INTERVAL.match(line) for line in lines)


def _restarts_without_prompt(lines: list[str]) -> bool:
    for line in lines:
        hook = _HOOK.match(line)
        if hook is None:
            continue
        if option := _MODE_OPTION.search(hook[1]):
            return option[1] == "a"
        # Since 24.04, Ubuntu's hook has `-m u`, which restarts automatically unless the configuration sets a mode.
        return "mode=a" in lines or ("mode=" in lines and " -m u" in hook[1])
    return False

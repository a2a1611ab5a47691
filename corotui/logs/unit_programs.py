"""Tell which program wrote a line that names only its systemd unit, as those of `journalctl -o with-unit` do."""

from corotui.patterns import regex

_PROGRAMS = {"init": "systemd", "pve-cluster": "pmxcfs", "dlm": "dlm_controld", "chrony": "chronyd"}
_SUDO = regex(r"\s*\S+ : (?:HOST|TTY|PWD)=")
_PACEMAKER_DAEMONS = regex(
    r"(?:\w+: +)?(?:"
    r"(?P<fenced>Operation '?(?:reboot|off|on)\b|Client \S+ wants|Requesting (?:that|peer)|Delaying |Self-fencing"
    r"|Waiting \S+ for \S+ to self-fence|Couldn't find anyone)"
    r"|(?P<schedulerd>Actions:|\* |(?:Cluster n|Remote n|Guest n|N)ode \S+ (?:will be fenced|is unclean)|Scheduling "
    r"|Unexpected result|Processing failed|Calculated transition)"
    r"|(?P<pacemakerd>(?:Starting|Shutting down) Pacemaker|.* terminated with signal)"
    r")"
)


def program_of_unit(unit: str, text: str) -> str:
    """Return the syslog tag of a message. Pacemaker's daemons share a unit, and the controller is the default."""
    if _SUDO.match(text):
        return "sudo"
    name = unit.rpartition(".")[0]
    if name != "pacemaker":
        return _PROGRAMS.get(name, name)
    match = _PACEMAKER_DAEMONS.match(text)
    daemon = match.lastgroup if match else "controld"
    return "pacemakerd" if daemon == "pacemakerd" else f"pacemaker-{daemon}"

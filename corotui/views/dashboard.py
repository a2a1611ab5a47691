"""Shares the overview's lines among its panels. Trouble gets the room first, and the past gets what is left."""

from corotui.classes import dataclass

_BORDERS = 2
_MIN_SERVICES = 3  # lines: the heading and two rows
_MIN_TIMELINE = 4  # the axis, two lanes and the latest event
_MAX_TIMELINE = 16
_MIN_EVENTS = 3
_TALL = 28  # lines from which many services still leave room for the past


@dataclass(frozen=True, slots=True)
class Wishes:
    """The lines that the contents of each panel need, without its border. 0 means that it has nothing to show."""

    small_ring: int
    large_ring: int
    services: int
    has_timeline: bool


@dataclass(frozen=True, slots=True)
class Shares:
    """The lines of each panel with its border, or 0 if it is hidden."""

    ring: int
    services: int
    past: int
    """For the timeline and the events together."""

    @property
    def timeline_room(self) -> int:
        """The lines that the timeline may take inside its border, or 0 if they are too few."""
        room = self.past - _BORDERS
        if room >= 2 * _MIN_TIMELINE + _BORDERS:
            room -= max(_MIN_EVENTS, room // 3) + _BORDERS
        return min(room, _MAX_TIMELINE) if room >= _MIN_TIMELINE - 1 else 0


def _framed(lines: int) -> int:
    return lines + _BORDERS if lines else 0


def card_room(height: int, wishes: Wishes, *, is_wide: bool) -> int:
    """Return the lines that the card may take with its border. Its prose must not push the data off the screen."""
    ring = _framed(wishes.small_ring)
    services = _framed(min(wishes.services, _MIN_SERVICES))
    return min(height * 3 // 5, height - (max(ring, services) if is_wide else ring + services))


def share_lines(height: int, wishes: Wishes, *, is_wide: bool) -> Shares:
    """Return the shares of the lines below the card. On a wide screen, the services are beside the ring."""
    least_past = _framed(_MIN_TIMELINE if wishes.has_timeline else 1)
    kept_for_past = height * 2 // 5 if height >= _TALL else 0
    small = min(height, _framed(wishes.small_ring))
    large = _framed(wishes.large_ring)
    services = _framed(wishes.services)
    if is_wide:
        middle = max(small, min(services, height - kept_for_past))
        if large + least_past <= height:
            middle = max(middle, large, 0 if services else height // 3)  # without services, the details are there
        if height - middle <= _BORDERS:
            middle = height
        return Shares(middle, middle if services else 0, height - middle)
    services = max(0, min(services, height - small - kept_for_past))
    ring = large if large + services + least_past <= height else small
    past = height - ring - services
    if services and past <= _BORDERS:
        services += past
        past = 0
    return Shares(ring, services if services > _BORDERS else 0, past if past > _BORDERS else 0)

"""Saves the work that a command repeats hundreds of times, and whose result no disturbance can change."""

from dataclasses import replace
from functools import lru_cache

import pytest

from corotui.directory import database, files
from corotui.resets import query as stack_query
from corotui.stack.pacemaker import query, simulation
from corotui.stack.pacemaker.cib_xml import CibCopy, parse_cib
from corotui.stack.pacemaker.scenario import Scenario, with_scenario
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.status_xml import parse_status
from tests.support.simulation.clock import EPOCH

_parse_cib = lru_cache(1000)(parse_cib)
_parse_status = lru_cache(1000)(parse_status)
_with_scenario = lru_cache(1000)(with_scenario)


def _status_at(text: str, now: float, copy: CibCopy | None = None) -> Pacemaker | None:
    state = _parse_status(text, EPOCH, copy)
    return state and replace(state, taken_at=now)


def _scenario_at(cib: CibCopy, scenario: Scenario, now: float) -> CibCopy:
    return with_scenario(cib, scenario, now) if scenario.edits_fencing.writes else _with_scenario(cib, scenario, EPOCH)


def take_shortcuts(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(files, "check_folder", lru_cache(files.check_folder))
    patch.setattr(database, "CHECK_UP_TO", 0)
    for module in (query, simulation, stack_query):
        patch.setattr(module, "parse_cib", _parse_cib)
        patch.setattr(module, "parse_status", _status_at)
    patch.setattr(simulation, "with_scenario", _scenario_at)

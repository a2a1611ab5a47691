"""A failed query is never an answer. `python -m tests.bench.sweep` repeats a violation."""

from contextlib import contextmanager

import pytest

from tests.support.sweep.monitors import monitor_trials, run_monitors
from tests.support.sweep.states import MONITOR, STATES, cluster_in
from tests.support.sweep.sweep import open_site, run_trials, sample_of, trials_of, undisturbed_runs

pytestmark = pytest.mark.nodes
SAMPLE = 30


@contextmanager
def staged(name):
    with cluster_in(name) as practice, open_site(practice) as site:
        yield practice, site


def assert_no_violations(outcomes):
    outcomes = list(outcomes)
    assert outcomes
    assert [f"{trial}: {found}" for trial, found in outcomes if found] == []


@pytest.mark.core
def test_sample_of_the_sweep_has_no_violation(request):
    state = STATES["firewall"]
    with staged("firewall") as (_, site):
        runs = undisturbed_runs(site, state.commands)
        assert "doctor DIR --fix host-firewall --json" in runs
        trials = sample_of(trials_of(runs, state.node), SAMPLE, int(request.config.getoption("hypothesis_seed")))
        assert_no_violations(run_trials(site, runs, trials, jobs=1))


@pytest.mark.timeout(3 * 3600)
@pytest.mark.parametrize("name", [name for name in STATES if name != MONITOR])
def test_whole_sweep_has_no_violation(name):
    state = STATES[name]
    with staged(name) as (_, site):
        runs = undisturbed_runs(site, state.commands)
        assert_no_violations(run_trials(site, runs, trials_of(runs, state.node), jobs=2))


@pytest.mark.timeout(3600)
def test_monitor_follows_the_cluster_with_each_program_broken():
    with staged(MONITOR) as (practice, site):
        assert_no_violations(run_monitors(practice, site, monitor_trials(practice, site)))

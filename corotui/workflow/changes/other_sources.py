"""Gives a plan access to the directory's history and to the qnetd host."""

from functools import partial

from corotui.cluster.model import Cluster
from corotui.directory.directory import Directory
from corotui.engine.declaration import OtherSources
from corotui.monitor.history.store import replication_history
from corotui.workflow.diagnosis.qnetd_host import examine_qnetd


def other_sources(directory: Directory, cluster: Cluster) -> OtherSources:
    return OtherSources(partial(replication_history, directory), partial(examine_qnetd, directory, cluster))

"""The doctor collects evidence from all nodes, identifies and ranks the causes of faults, and proposes fixes."""

from __future__ import annotations

from corotui.doctor.context import build_context
from corotui.doctor.diagnose import CAUSE_COUNT, diagnose
from corotui.doctor.examine import Examination, examine

__all__ = ["CAUSE_COUNT", "Examination", "build_context", "diagnose", "examine"]

"""Speed up source builds on practice nodes without changing the commands that corotui runs.

The tests verify that the packages build, install and form a cluster. They do not need optimized programs.
"""

from corotui.practice import PracticeCluster
from corotui.setup.source.build_user import BUILD_FOLDER
from tests.support.nodes.ring_setup import inside

# configure reads the config.site of its prefix. Its cached results for one component are valid for the next one. Static
# libraries double the compile time, and the specs delete them anyway. Dependency tracking is only useful for rebuilds.
_QUICKEN = f"""
cat >/usr/local/bin/gcc <<'END'
#!/bin/sh
exec /usr/bin/gcc "$@" -O0 -g0
END
chmod 755 /usr/local/bin/gcc
mkdir -p /usr/local/share
tee /usr/share/config.site >/usr/local/share/config.site <<'END'
cache_file=config.cache
enable_static=no
enable_dependency_tracking=no
for known in {BUILD_FOLDER}/*/src/*/config.cache; do
    [ -r "$known" ] || continue
    sed '/_cv_env_/d' "$known" >known-answers && . ./known-answers
done
END
"""


def quicken_builds(practice: PracticeCluster) -> None:
    """Disable compiler optimization on the first node, and share the ./configure cache between components."""
    inside(practice, practice.nodes[0].name, _QUICKEN)

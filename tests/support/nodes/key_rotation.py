"""A service that a job breaks in a way that no check of the doctor knows, for the pictures of the new log lines."""

from corotui.practice.model import PracticeCluster
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.ring_setup import inside

_PROGRAM = """
cat >/usr/local/bin/orders <<'END'
#!/bin/sh
until grep -q valid /etc/orders.key; do echo "waiting for the license server"; sleep 2; done
systemd-notify --ready
while grep -q valid /etc/orders.key; do echo "processed 12 orders"; sleep 3; done
END
chmod +x /usr/local/bin/orders
echo valid >/etc/orders.key
printf '%s\\n' '[Service]' Type=notify NotifyAccess=all ExecStart=/usr/local/bin/orders \\
    >/etc/systemd/system/orders.service
systemctl daemon-reload
"""
_RESOURCE = """cibadmin -C -o resources -X '<primitive id="orders" class="systemd" type="orders"><operations>
<op id="orders-monitor" name="monitor" interval="5s"/><op id="orders-start" name="start" interval="0" timeout="10s"/>
</operations></primitive>'"""


def add_orders(cluster: PracticeCluster) -> None:
    on_all(cluster, _PROGRAM)
    inside(cluster, "node1", _RESOURCE)


def rotate_keys(cluster: PracticeCluster) -> None:
    """Replace the service's key on all nodes, so that it ends and cannot start again."""
    on_all(cluster, "logger -t rotate-keys 'replaced /etc/orders.key'; echo new >/etc/orders.key")

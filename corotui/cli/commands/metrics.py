"""`corotui serve-metrics`: exports the cluster state as Prometheus metrics."""

import argparse
import asyncio
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import aclosing, contextmanager, suppress
from functools import partial
from pathlib import Path

from prometheus_client import CollectorRegistry, start_http_server
from prometheus_client.core import Metric
from prometheus_client.registry import Collector

from corotui.cli import exit_codes, exporter
from corotui.cli.commands.ring import watched_ring
from corotui.cli.exporter.background import BackgroundQueries
from corotui.cli.exporter.series import ring_metrics
from corotui.cli.output import Output, print_note
from corotui.cli.session import open_workflow
from corotui.errors import WorkError
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.model import Ring


async def serve_metrics(args: argparse.Namespace, out: Output) -> int:
    """Serve metrics until interrupted, or print the Grafana dashboard or the alert rules."""
    if args.dashboard or args.alert_rules:
        path = Path(exporter.__file__).with_name("dashboard.json" if args.dashboard else "alerts.yml")
        out.block(path.read_text(encoding="utf-8").removesuffix("\n"))
        return exit_codes.DONE
    review_interval = None if args.no_review else args.review_interval
    last: Ring | None = None
    counts: Counter[tuple[EventKind, str]] = Counter()

    def collect(cluster: str, queries: BackgroundQueries) -> Iterable[Metric]:
        if last is None:
            return ()
        # The server's thread calls this function, so it works on a copy of the counts.
        return ring_metrics(cluster, last, now=time.time(), events=dict(counts), background=queries.results)

    async with (
        open_workflow(args, out, show_waiting=True, evaluate=False) as workflow,
        aclosing(BackgroundQueries(workflow, review_interval, partial(print_note, out))) as queries,
    ):
        with (
            _metrics_server(partial(collect, workflow.state.cluster.name, queries), *args.listen) as url,
            suppress(TimeoutError),
        ):
            out.document({"event": "listening", "url": url})
            out.info(f"Serving metrics at {url} (press Ctrl+C to stop).")
            watched = watched_ring(workflow, args, out, diagnoses=bool(args.hooks or args.record))
            async with asyncio.timeout(args.duration), aclosing(watched) as changes:
                async for change in changes:
                    if isinstance(change, Ring):
                        last = change
                        queries.observe(change, time.monotonic())
                    else:
                        counts[change.kind, change.node or ""] += 1
                        queries.add_event(change)
    return exit_codes.DONE


@contextmanager
def _metrics_server(metrics: Callable[[], Iterable[Metric]], host: str, port: int) -> Iterator[str]:
    """Run an HTTP server in a thread and yield its URL. Each scrape calls `metrics`."""

    class RingCollector(Collector):
        """The collector that the Prometheus client library calls to get the metrics for each scrape."""

        def collect(self) -> Iterable[Metric]:
            return metrics()

    registry = CollectorRegistry(auto_describe=False)
    registry.register(RingCollector())
    try:
        server, thread = start_http_server(port, host, registry)
    except OSError as error:
        next_step = "Use --listen to choose another address or port."
        raise WorkError(f"Cannot listen on {host} port {port}: {error}.", changed="", next_step=next_step) from error
    try:
        url_host = f"[{host}]" if ":" in host else host
        yield f"http://{url_host}:{server.server_port}/metrics"
    finally:
        server.shutdown()
        server.server_close()
        thread.join()

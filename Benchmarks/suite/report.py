"""The HTML report: one file with its plots inside."""

import base64
import html
import io
import math
import re
from itertools import cycle

import headline
import matplotlib
import tables
import width_part
from figures import HIGHER_IS_BETTER, OWN_NAME, RATIO, Figure, Run, distinct, number
from matplotlib.figure import Figure as Canvas
from matplotlib.patches import Patch

# Okabe and Ito's colours, which most colour-blind readers can tell apart.
OWN_COLOURS = ("#0072b2", "#e69f00", "#009e73", "#56b4e9", "#d55e00", "#cc79a7", "#f0e442")
PEER_COLOURS = ("#666666", "#999999", "#c4c4c4", "#333333", "#e0e0e0")

STYLE = """
body { font: 15px/1.5 system-ui, sans-serif; color: #222; background: #fff; max-width: 1100px; margin: 2em auto; padding: 0 1em }
h2 { margin-top: 2em; border-bottom: 1px solid #ddd }
nav a { margin-right: 1em }
table { border-collapse: collapse; margin: 1em 0; font-variant-numeric: tabular-nums }
td, th { padding: 2px 12px; text-align: right; border-bottom: 1px solid #eee }
td:first-child, th:first-child { text-align: left; padding-left: 0 }
img { width: 540px; max-width: 100%; vertical-align: top }
.bad { color: #b00020; font-weight: 600 }
"""


def plot(figures: list[Figure], title: str) -> str:
    """An SVG bar chart of one metric. The processes of a system are stacked."""
    workloads, systems = distinct(f.workload for f in figures), distinct(f.system for f in figures)
    own, peers = cycle(OWN_COLOURS), cycle(PEER_COLOURS)
    colours = {system: next(own if OWN_NAME.match(system) else peers) for system in systems}
    rows = len({(f.workload, f.system) for f in figures}) + len(workloads) * 0.7
    # Such ratios are named after their divisor, and the name alone would read as the peer's lead.
    prefix = "over " if figures[0].metric == RATIO and not all(map(OWN_NAME.match, systems)) else ""
    # The width holds about 90 characters of the legend, where a colour takes the room of six.
    columns = max(1, 90 // (len(prefix) + max(map(len, systems)) + 6))
    canvas = Canvas(figsize=(7, 1.1 + 0.15 * rows + 0.2 * math.ceil(len(systems) / columns)), layout="constrained")
    axes = canvas.add_subplot()
    position, ticks = 0.0, []
    for workload in workloads:
        present = distinct(f.system for f in figures if f.workload == workload)
        ticks.append(position + (len(present) - 1) / 2)
        for system in present:
            parts = [f for f in figures if (f.workload, f.system) == (workload, system)]
            end = 0.0
            for part in parts:
                alpha = 0.35 if part.process == "client" else 1
                axes.barh(
                    position, part.value, 1, end, color=colours[system], alpha=alpha, edgecolor="white", linewidth=0.6
                )
                end += part.value
            if len(parts) == 1 and parts[0].low and parts[0].high:
                end = parts[0].high
                axes.hlines(position, parts[0].low, end, color="#222222", linewidth=0.6)
            label = " + ".join(number(part.value) for part in parts)
            mark = " (bound by client)" if parts[0].is_generator_bound else ""
            axes.text(end, position, f" {label}{mark}", va="center", size=7.5)
            position += 1
        position += 0.7
    if figures[0].metric == RATIO:
        axes.axvline(1, color="#222222", linestyle="--", linewidth=0.8)
    axes.set_yticks(ticks, workloads)
    axes.set_ylim(position - 0.7, -1)
    axes.spines[["top", "right"]].set_visible(False)
    axes.set_xlim(left=0)
    axes.locator_params("x", nbins=5)
    axes.xaxis.set_major_formatter("{x:,.10g}")
    better = "higher" if figures[0].metric in HIGHER_IS_BETTER else "lower"
    canvas.suptitle(f"{title} ({better} is better)", size=10)
    legend = [Patch(color=colour, label=prefix + system) for system, colour in colours.items()]
    canvas.legend(handles=legend, loc="outside lower center", ncols=columns, frameon=False)  # type: ignore[call-overload, unused-ignore]
    svg = io.StringIO()
    with matplotlib.rc_context({"svg.fonttype": "none", "svg.hashsalt": "cyclades"}):
        canvas.savefig(svg, format="svg", metadata={"Date": None})
    return svg.getvalue()


def _text(text: str) -> str:
    return re.sub(r"`([^`]+)`", r"<code>\1</code>", html.escape(text))


def _table(table: tables.Table) -> str:
    def cell(text: str, tag: str) -> str:
        return f"<{tag}{' class=bad' if text in ('MISSED', 'WORSE') else ''}>{_text(text)}</{tag}>"

    rows = ("".join(cell(text, "td" if index else "th") for text in row) for index, row in enumerate(table))
    return "<table>" + "".join(f"<tr>{row}</tr>" for row in rows) + "</table>"


def page(run: Run, old: Run | None, methods: dict[str, str]) -> str:
    """`methods` describes each part."""
    parts = distinct(figure.part for figure in run.figures if figure.part != headline.PART)
    rows = headline.table(run.figures, run.remarks)
    blocks = [
        f"<!doctype html><html lang=en><meta charset=utf-8><title>Cyclades benchmarks</title><style>{STYLE}</style>",
        "<h1>Cyclades benchmarks</h1>",
        "<p>" + html.escape(" · ".join(f"{key}: {value}" for key, value in run.context.items())),
        _table(rows) + f"<p>{html.escape(headline.METHOD)}" if len(rows) > 1 else "",
        _table(tables.of_remarks(run)) if run.remarks or run.pending else "",
        "<p>Bars are medians, and thin lines the range over the turns. Bars of CPU time have a segment for each ",
        "process: the leader's is first, and the load generator's is pale.",
        "<nav>" + " ".join(f"<a href='#{part}'>{part}</a>" for part in parts) + "</nav>",
        _table(tables.of_targets(run)) if run.targets else "",
        "<h2>changes</h2>" + _table(tables.of_changes(old, run)) if old else "",
    ]
    for part in parts:
        blocks.append(f"<h2 id={part}>{part}</h2><p>{_text(methods[part])}</p>")
        if part == width_part.PART:
            # Too many rows for a plot.
            blocks += map(_table, width_part.by_area(run.figures))
            continue
        metrics = tables.by_metric(run, part)
        for metric in sorted(metrics, key=lambda name: name != RATIO):
            data = base64.b64encode(plot(metrics[metric], metric).encode()).decode()
            blocks.append(f"<img alt='{part}: {metric}' src='data:image/svg+xml;base64,{data}'>")
        numbers = "".join(_table(tables.of_figures(figures)) for figures in metrics.values())
        blocks.append(f"<details><summary>Tables</summary>{numbers}</details>")
    return "\n".join(blocks)

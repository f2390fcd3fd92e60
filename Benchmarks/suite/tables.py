"""A run as tables, for the terminal and for the report. The first row of a table is its header."""

from figures import CPU, Figure, Run, changes, distinct, number

Table = list[list[str]]


def by_metric(run: Run, part: str) -> dict[str, list[Figure]]:
    own = [figure for figure in run.figures if figure.part == part]
    return {metric: [f for f in own if f.metric == metric] for metric in distinct(f.metric for f in own)}


def _cell(figure: Figure) -> str:
    if figure.generator_load is None:
        return number(figure.value)
    mark = "bound by " if figure.is_generator_bound else ""
    return f"{number(figure.value)} ({mark}client {figure.generator_load:.0%})"


def of_figures(figures: list[Figure]) -> Table:
    """Workloads by systems. A cell of CPU times lists the system's processes."""
    systems = distinct(figure.system for figure in figures)
    table = [[figures[0].metric, *systems]]
    if figures[0].metric == CPU:
        table.append(["", *(" / ".join(distinct(f.process for f in figures if f.system == s)) for s in systems)])
    for workload in distinct(figure.workload for figure in figures):
        row = [figure for figure in figures if figure.workload == workload]
        table.append([workload, *(" / ".join(_cell(f) for f in row if f.system == s) for s in systems)])
    return table


def of_remarks(run: Run) -> Table:
    remarks = dict.fromkeys(run.pending, "not measured yet") | run.remarks
    return [["part", "remark"], *map(list, remarks.items())]


def of_targets(run: Run) -> Table:
    return [["target, against the peer", "measured", "bound", ""]] + [
        [t.name, f"{t.value:.2f}", f"{'≥' if t.is_minimum else '≤'} {t.bound}", "met" if t.is_met else "MISSED"]
        for t in run.targets
    ]


def of_changes(old: Run, new: Run) -> Table:
    common = changes(old, new)
    changed = sorted((change for change in common if change.is_significant), key=lambda change: -abs(change.percent))
    title = f"{len(changed)} of {len(common)} common figures changed by over 10 % and beyond their ranges"
    table = [[title, "old", "new", "change", ""]]
    table += [
        [key, str(old.context.get(key, "")), value, "", ""]
        for key, value in new.context.items()
        if old.context.get(key) != value
    ]
    table += [
        [step, old.remarks.get(step, ""), new.remarks.get(step, ""), "", ""]
        for step in new.measured
        if step in old.measured and (step in old.remarks or step in new.remarks)
    ]
    return table + [
        [
            c.new.name,
            number(c.old.value),
            number(c.new.value),
            f"{c.percent:+.0f} %",
            ("better" if c.is_better else "WORSE") if c.is_own else "peer or client",
        ]
        for c in changed
    ]


def text(table: Table) -> str:
    first, *others = (max(map(len, column)) for column in zip(*table, strict=True))
    lines = ("   ".join([row[0].ljust(first), *map(str.rjust, row[1:], others)]).rstrip() for row in table)
    return "\n".join(lines) + "\n"


def markdown(table: Table) -> str:
    header, *rows = (f"| {' | '.join(row)} |\n" for row in table)
    return header + "|---" * len(table[0]) + "|\n" + "".join(rows)

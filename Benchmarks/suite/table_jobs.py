"""The jobs on tables: the questions of h2oai's db-benchmark, a sort, and TPC-H Q1.

The flags cannot express the deviation of grouping question 6, the final subtraction of 7, or the correlation that is 9.
"""

from dataclasses import dataclass


@dataclass(frozen=True)
class Job:
    title: str
    tables: tuple[str, ...]
    flags: str
    sql: str
    # The order in which Cyclades writes the rows, unless the query has one of its own.
    order: str = ""


def _grouping(title: str, keys: str, **aggregates: str) -> Job:
    flags = " ".join(f"--{name} {columns.strip('*')}" for name, columns in aggregates.items())
    calls = ", ".join(f"{name}({column})" for name, columns in aggregates.items() for column in columns.split(","))
    return Job(
        title, ("facts",), f"groupby --by {keys} {flags}", f"select {keys}, {calls} from facts group by all", keys
    )


def _join(title: str, right: str, key: str, how: str = "inner") -> Job:
    return Job(title, ("x", right), f"join --on {key} --how {how}", f"from x {how} join {right} using ({key})", key)


_DISCOUNTED = "l_extendedprice*(1-l_discount)"
JOBS = {
    "g1": _grouping("Sum by a string, 100 groups", "id1", sum="v1"),
    "g2": _grouping("Sum by two strings, 10,000 groups", "id1,id2", sum="v1"),
    "g3": _grouping("Sum and mean by a string, 100 rows a group", "id3", sum="v1", mean="v3"),
    "g4": _grouping("Three means by an integer, 100 groups", "id4", mean="v1,v2,v3"),
    "g5": _grouping("Three sums by an integer, 100 rows a group", "id6", sum="v1,v2,v3"),
    "g6": _grouping("Median by two integers, 10,000 groups", "id4,id5", median="v3"),
    "g7": _grouping("Maximum and minimum by a string, 100 rows a group", "id3", max="v1", min="v2"),
    "g8": Job(
        "Top two by an integer, 100 rows a group",
        ("facts",),
        "topk --by id6 --order v3 --count 2 --columns id6,v3",
        "select id6, v3 from facts qualify row_number() over (partition by id6 order by v3 desc) <= 2",
        "id6, v3 desc",
    ),
    "g10": _grouping("Sum and count by six columns, one row a group", "id1,id2,id3,id4,id5,id6", sum="v3", count="*"),
    "j1": _join("Join with a small table on an integer", "small", "id1"),
    "j2": _join("Join with a medium table on an integer", "medium", "id2"),
    "j3": _join("Left join with a medium table on an integer", "medium", "id2", "left"),
    "j4": _join("Join with a medium table on a string", "medium", "id5"),
    "j5": _join("Join with an equally large table on an integer", "big", "id3"),
    "sort": Job("Sort nine columns by a double", ("facts",), "sort --by v3:number", "from facts order by v3"),
    "q1": Job(
        "TPC-H Q1",
        ("lineitem",),
        "groupby --by l_returnflag,l_linestatus --where l_shipdate<=1998-09-02 --sum l_quantity,l_extendedprice"
        f" --sum {_DISCOUNTED} --sum {_DISCOUNTED}*(1+l_tax) --mean l_quantity,l_extendedprice,l_discount --count",
        f"select l_returnflag, l_linestatus, sum(l_quantity), sum(l_extendedprice), sum({_DISCOUNTED}),"
        f" sum({_DISCOUNTED}*(1+l_tax)), mean(l_quantity), mean(l_extendedprice), mean(l_discount), count(*)"
        " from lineitem where l_shipdate <= date '1998-09-02' group by all order by 1, 2",
    ),
}


def generator(table: str, rows: int) -> str:
    """DuckDB's query for a table with the columns and distributions of db-benchmark's."""

    def uniform(column: str, count: int) -> str:
        return f"(1 + hash(xor(hash(i), hash('{table}.{column}'))) % {max(1, count)})::integer"

    value = f"{uniform('v', 100_000_000)} / 1e6"
    if table == "facts":
        return f"""select
            printf('id%03d', {uniform("id1", 100)}) id1, printf('id%03d', {uniform("id2", 100)}) id2,
            printf('id%010d', {uniform("id3", rows // 100)}) id3,
            {uniform("id4", 100)} id4, {uniform("id5", 100)} id5, {uniform("id6", rows // 100)} id6,
            {uniform("v1", 5)} v1, {uniform("v2", 15)} v2, {value} v3
            from range({rows}) t(i)"""
    # A table's last key is unique, and a tenth of the keys on either side have no match.
    counts = [max(10, rows // 1_000_000), max(10, rows // 1000), rows][: {"small": 1, "medium": 2}.get(table, 3)]
    columns = []
    for index, count in enumerate(counts, 1):
        key = "(i + 1)::integer" if index == len(counts) else uniform(f"id{index}", count)
        columns.append(f"{key} + {0 if table == 'x' else count // 10} id{index}")
    columns += [f"'id' || id{index + 1} id{index + 4}" for index in range(len(counts))]
    shuffled = f"from range({counts[-1]}) t(i) order by hash(xor(hash(i), hash('{table}')))"
    return f"select {', '.join(columns)}, {value} {'v1' if table == 'x' else 'v2'} from ({shuffled})"

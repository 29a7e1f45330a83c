//! Generates random valid SQL scripts.
//!
//! Every relation has the key `k STRING` and the columns `g STRING` and `n BIGINT`, so a query can read any earlier
//! result. The values of `g` are keys too, so that joins on it find matches.

use super::rng::SimRng;

const STREAMS: [&str; 2] = ["a", "b"];
pub(super) const TABLES: [&str; 3] = ["s", "t", "u"];

/// The aggregates from which a row can be subtracted, so that they also apply to a table. `N` is a number, and `T` a
/// string.
const TABLE_AGGREGATES: [&str; 8] = [
    "COUNT(T)",
    "SUM(N)",
    "SUM(N * 0.25)",
    "SUM(N * 0.5E0)",
    "AVG(N)",
    "COLLECT_LIST(N)",
    "HISTOGRAM(T)",
    "ATTR(N)",
];

/// The other aggregates. Session windows cannot merge those that are `BY_OFFSET`.
const STREAM_AGGREGATES: [&str; 9] = [
    "MIN(N)",
    "MAX(T)",
    "COUNT_DISTINCT(T)",
    "COLLECT_SET(T)",
    "TOPK(N, 3)",
    "TOPKDISTINCT(N, 2)",
    "EARLIEST_BY_OFFSET(N)",
    "LATEST_BY_OFFSET(T)",
    "LATEST_BY_OFFSET(N, 2, false)",
];

/// The queries of a stream application.
pub(super) struct RandomScript {
    /// The relations that must be declared before the queries.
    pub sources: Vec<&'static str>,
    pub queries: String,
    /// Some of the sources that can be global tables.
    pub global_tables: Vec<&'static str>,
    pub has_pull_queries: bool,
    /// Whether Kafka Streams itself may differ from the plain evaluation: with a short grace period, or an inner
    /// join of tables.
    pub may_differ: bool,
}

pub(super) fn generate(rng: &mut SimRng) -> RandomScript {
    let mut generator = Generator {
        rng,
        streams: STREAMS.map(str::to_owned).to_vec(),
        tables: TABLES.map(str::to_owned).to_vec(),
        read: Vec::new(),
        partitioned: Vec::new(),
        pull_queries: String::new(),
        may_differ: false,
    };
    let queries: String = (0..generator.rng.pick(&[1, 1, 2, 3])).map(|n| generator.statement(n)).collect();
    let Generator { rng, read, partitioned, pull_queries, may_differ, .. } = generator;
    let is_in = |relations: &[String], name: &str| relations.iter().any(|relation| relation == name);
    let mut global_tables = Vec::from(TABLES);
    global_tables.retain(|table| is_in(&read, table) && !is_in(&partitioned, table) && rng.one_in(2));
    RandomScript {
        sources: STREAMS.into_iter().chain(TABLES).filter(|name| is_in(&read, name)).collect(),
        queries: queries + &pull_queries,
        global_tables,
        has_pull_queries: !pull_queries.is_empty(),
        may_differ,
    }
}

struct Generator<'a> {
    rng: &'a mut SimRng,
    /// The streams and tables that a query can read. Results come first.
    streams: Vec<String>,
    tables: Vec<String>,
    /// The relations that the queries read.
    read: Vec<String>,
    /// The tables that a query reads other than in a join with a stream, so that they cannot be global.
    partitioned: Vec<String>,
    /// The pull queries on the results.
    pull_queries: String,
    may_differ: bool,
}

/// The `FROM` clause of a query.
struct Input {
    text: String,
    is_table: bool,
    /// The expression that selects the key.
    key: String,
    /// The relations whose columns the query can use.
    relations: Vec<String>,
}

impl Generator<'_> {
    /// Returns a persistent query. Later ones can read its result, unless it has a window or several key columns.
    fn statement(&mut self, number: u32) -> String {
        let name = format!("q{number}");
        let input = self.input();
        let filter =
            if self.rng.one_in(3) { format!(" WHERE {}", self.condition(&input)) } else { String::new() };
        let is_grouped = self.rng.one_in(2);
        let (select, is_readable) = if is_grouped {
            self.aggregation(&input, &filter)
        } else {
            (self.projection(&input, &filter), true)
        };
        let is_table = is_grouped || input.is_table;
        if input.is_table {
            self.partitioned.extend(input.relations.iter().cloned());
        }
        if is_table && !select.ends_with("EMIT FINAL") {
            let condition = self.rng.pick(&["", " WHERE k = 'k1'", " WHERE n > 2"]);
            self.pull_queries += &format!("SELECT * FROM {name}{condition};\n");
        }
        if is_readable {
            if is_table { &mut self.tables } else { &mut self.streams }.insert(0, name.clone());
        }
        format!("CREATE {} {name} AS SELECT {select};\n", if is_table { "TABLE" } else { "STREAM" })
    }

    /// Chooses a stream or a table that is not `taken`, preferably the latest result.
    fn relation(&mut self, is_table: bool, taken: &[String]) -> String {
        let all = if is_table { &self.tables } else { &self.streams };
        let free: Vec<_> = all.iter().filter(|candidate| !taken.contains(candidate)).cloned().collect();
        let name = if self.rng.one_in(2) { free[0].clone() } else { self.rng.pick(&free) };
        self.read.push(name.clone());
        name
    }

    fn input(&mut self) -> Input {
        let is_table = self.rng.one_in(3);
        let first = self.relation(is_table, &[]);
        let mut input =
            Input { text: first.clone(), is_table, key: format!("{first}.k"), relations: vec![first] };
        for _ in 0..self.rng.pick(&[0, 0, 0, 1, 1, 2]) {
            // After a full join of tables, the first table's key would be a foreign key.
            if !(is_table && input.key == "ROWKEY") {
                self.join(&mut input);
            }
        }
        input
    }

    /// Adds a join. Only the first can be a stream-stream join or a foreign-key join.
    fn join(&mut self, input: &mut Input) {
        let is_first = input.relations.len() == 1;
        let is_of_streams = is_first && !input.is_table && self.rng.one_in(2);
        let right = self.relation(!is_of_streams, &input.relations);
        let is_on_key = input.is_table && !is_first || self.rng.one_in(2);
        let left = format!("{}.{}", input.relations[0], if is_on_key { "k" } else { "g" });
        let is_foreign_key = input.is_table && !is_on_key;
        let allows_full = is_of_streams || input.is_table && is_on_key;
        let kind = self.rng.pick(&["INNER", "LEFT", if allows_full { "FULL" } else { "LEFT" }]);
        let within = if is_of_streams {
            format!(" WITHIN {} SECONDS GRACE PERIOD {}", self.rng.between(1, 3), self.grace())
        } else {
            String::new()
        };
        self.may_differ |= input.is_table && kind == "INNER";
        input.text += &format!(" {kind} JOIN {right}{within} ON {left} = {right}.k");
        input.key = if kind == "FULL" {
            "ROWKEY".to_owned()
        } else if is_foreign_key {
            input.key.clone()
        } else {
            left
        };
        input.relations.push(right);
    }

    fn grace(&mut self) -> &'static str {
        let is_short = self.rng.one_in(3);
        self.may_differ |= is_short;
        if is_short { "3 SECONDS" } else { "1 HOUR" }
    }

    fn projection(&mut self, input: &Input, filter: &str) -> String {
        let text = self.text(input);
        let mut number = self.number(input);
        let mut key = input.key.clone();
        let mut partition = String::new();
        if !input.is_table && self.rng.one_in(3) {
            key = format!("LCASE({})", self.column(input, "g"));
            partition = format!(" PARTITION BY {key}");
        }
        if !input.is_table && self.rng.one_in(4) {
            number = format!("EXPLODE(ARRAY[{number}, {}])", self.number(input));
        }
        let nested =
            format!("STRUCT(d := {} * 1.5, m := MAP('x' := {}))", self.number(input), self.text(input));
        format!(
            "{key} AS k, TRIM({text}) AS g, {number} AS n, {nested} AS x FROM {}{filter}{partition}",
            input.text
        )
    }

    /// Returns an aggregation, and whether its key is only `k`.
    fn aggregation(&mut self, input: &Input, filter: &str) -> (String, bool) {
        let name = self.rng.pick(&["k", "g"]);
        let mut keys = vec![("k", self.column(input, name))];
        if self.rng.one_in(5) {
            keys.push(("k2", format!("{} % 2", self.column(input, "n"))));
        }
        let mut items: Vec<_> = keys.iter().map(|(name, key)| format!("{key} AS {name}")).collect();
        items.push("CONCAT('k', CAST(COUNT(*) % 3 AS STRING)) AS g".to_owned());
        items.push(format!("SUM({}) AS n", self.number(input)));
        items.extend((0..self.rng.between(0, 3)).map(|n| format!("{} AS x{n}", self.aggregate(input))));
        let (window, emit) = if input.is_table || self.rng.one_in(2) {
            Default::default()
        } else {
            self.window(items.iter().any(|item| item.contains("BY_OFFSET")))
        };
        let having = if self.rng.one_in(5) { " HAVING COUNT(*) % 3 > 0" } else { "" };
        let by = keys.iter().map(|(_, key)| key.as_str()).collect::<Vec<_>>().join(", ");
        let select =
            format!("{} FROM {}{window}{filter} GROUP BY {by}{having}{emit}", items.join(", "), input.text);
        (select, window.is_empty() && keys.len() == 1)
    }

    fn aggregate(&mut self, input: &Input) -> String {
        let is_subtracted = input.is_table || self.rng.one_in(2);
        let call = self.rng.pick(if is_subtracted { &TABLE_AGGREGATES[..] } else { &STREAM_AGGREGATES });
        let (function, arguments) = call.split_once('(').unwrap_or_default();
        let first = if arguments.starts_with('N') { self.number(input) } else { self.text(input) };
        format!("{function}({first}{}", &arguments[1..])
    }

    /// Returns a `WINDOW` clause and its `EMIT` clause.
    fn window(&mut self, needs_order: bool) -> (String, &'static str) {
        let kinds = [
            "SESSION (2 SECONDS",
            "TUMBLING (SIZE 4 SECONDS",
            "HOPPING (SIZE 6 SECONDS, ADVANCE BY 2 SECONDS",
            "SLIDING (SIZE 3 SECONDS",
        ];
        let kind = self.rng.pick(&kinds[usize::from(needs_order)..]);
        let is_final = self.rng.one_in(4);
        self.may_differ |= is_final;
        let (grace, emit) = if is_final { ("3 SECONDS", " EMIT FINAL") } else { (self.grace(), "") };
        (format!(" WINDOW {kind}, GRACE PERIOD {grace})"), emit)
    }

    fn column(&mut self, input: &Input, name: &str) -> String {
        format!("{}.{name}", self.rng.pick(&input.relations))
    }

    /// Returns an expression of type `BIGINT`.
    fn number(&mut self, input: &Input) -> String {
        let [n, other, g] = ["n", "n", "g"].map(|name| self.column(input, name));
        self.rng.pick(&[
            n.clone(),
            format!("({n} + {other} * 2)"),
            format!("ABS({n} - 5)"),
            format!("(12 / {n})"),
            format!("COALESCE({n}, {other}, CAST(0 AS BIGINT))"),
            format!("CAST(LEN({g}) + {n} * 0.5 AS BIGINT)"),
            format!("(CASE WHEN {g} = 'k1' THEN {n} END)"),
        ])
    }

    /// Returns an expression of type `STRING`.
    fn text(&mut self, input: &Input) -> String {
        let [n, k, g] = ["n", "k", "g"].map(|name| self.column(input, name));
        self.rng.pick(&[
            g.clone(),
            format!("IFNULL({g}, {k})"),
            format!("CONCAT('k', CAST({n} % 4 AS STRING))"),
            format!("SPLIT({g} + ',' + {k}, ',')[2]"),
            format!("(CASE WHEN {n} > 2 THEN {g} END)"),
        ])
    }

    fn condition(&mut self, input: &Input) -> String {
        let number = self.number(input);
        let text = self.text(input);
        self.rng.pick(&[
            format!("{number} > 1"),
            format!("{number} NOT BETWEEN 3 AND 4"),
            format!("{text} IN ('k0', 'k1') OR {number} IS NULL"),
            format!("{text} NOT LIKE '%9'"),
        ])
    }
}

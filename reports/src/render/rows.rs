//! Fits sections of rows into a number of lines. A row is shown whole, or else counted.

use super::style::{Style, Tone, columns, counted, left, printable, wrap};

/// The indentation of a text that is too long for the last column, and stands below its row.
const BELOW: usize = 6;
/// The most lines that a text takes in a narrow last column.
const COLUMN_LINES: usize = 3;

/// One row of a table or a list.
pub(super) struct Row {
    /// The lines of the columns before the last.
    head: Vec<String>,
    /// The first of them that has space for the last column.
    first_free: usize,
    /// The position of the last column.
    indent: usize,
    /// The last column.
    text: String,
    tone: Tone,
    /// Its place among the rows that are shown, if that is not the order of their importance.
    pub place: usize,
    /// Whether it is counted if it is omitted.
    pub is_counted: bool,
}

/// Writes a text at a position, in the first line from `index` on that leaves a gap before it. Returns that line's index.
fn place(lines: &mut Vec<String>, mut index: usize, position: usize, text: &str) -> usize {
    while lines.get(index).is_some_and(|line| columns(line) > position) {
        index += 1;
    }
    lines.resize(lines.len().max(index + 1), String::new());
    lines[index] = format!("{}{text}  ", left(&lines[index], position));
    index
}

impl Row {
    /// Creates an item of a list.
    pub fn new(head: impl Into<String>, tone: Tone, text: impl Into<String>) -> Row {
        let head = printable(&head.into());
        Row {
            indent: columns(&head),
            head: vec![head],
            first_free: 0,
            text: text.into(),
            tone,
            place: 0,
            is_counted: true,
        }
    }

    /// Creates a row of a table from the cells before the last, each with the width of its column. Only the last of
    /// those is wrapped; the others get a line of their own if they are too wide.
    pub fn of_cells(cells: &[(&str, usize)], tone: Tone, text: impl Into<String>) -> Row {
        let mut row = Row::new("  ", tone, text);
        for (number, (cell, width)) in (1..).zip(cells) {
            let limit = if number == cells.len() { *width } else { usize::MAX };
            for (offset, line) in wrap(&printable(cell), limit, "  ").iter().enumerate() {
                row.first_free = place(&mut row.head, row.first_free + offset, row.indent, line) - offset;
            }
            row.indent += width + 2;
        }
        row
    }

    /// Creates a row that spans all columns, with a text below it.
    pub fn below(title: &str, tone: Tone, text: String, style: &Style) -> Row {
        let row = Row::of_cells(&[(title, style.width.saturating_sub(2))], tone, text);
        Row { indent: BELOW, first_free: row.head.len(), ..row }
    }

    /// Lays the row out with the last column at this position, from the line with this index on.
    fn lines(&self, mut index: usize, indent: usize, width: usize) -> Vec<String> {
        let mut lines = self.head.clone();
        let columns_left = width.saturating_sub(indent);
        for line in wrap(&printable(&self.text), columns_left, "").iter().filter(|line| !line.is_empty()) {
            // A long config name starts further left.
            let position = indent.min(width.saturating_sub(columns(line)).max(BELOW));
            index = place(&mut lines, index, position, line) + 1;
        }
        lines
    }

    /// Renders the row. A long text stands below it if that saves lines.
    pub fn render(&self, style: &Style) -> String {
        let beside = self.lines(self.first_free, self.indent, style.width);
        let below = self.lines(self.head.len(), BELOW, style.width);
        let lines = if beside.len() > COLUMN_LINES && below.len() < beside.len() { below } else { beside };
        lines.iter().map(|line| style.paint(self.tone, line.trim_end()) + "\n").collect()
    }
}

/// A table or a list, of which the most important rows are shown.
#[derive(Default)]
pub(super) struct Section {
    /// The rows, the most important first.
    rows: Vec<Row>,
    /// What a row is, for the line that counts the omitted ones.
    noun: &'static str,
    /// The titles of the columns.
    pub titles: Option<Row>,
    /// Whether it follows the previous section without an empty line.
    pub is_attached: bool,
    /// The most rows that are shown without `-v`.
    pub max_rows: usize,
    shown: usize,
}

impl Section {
    /// Creates a section that shows no row yet.
    pub fn new(noun: &'static str, rows: Vec<Row>) -> Section {
        Section { max_rows: rows.len(), rows, noun, ..Section::default() }
    }

    /// Renders the rows that are shown, and the number of the others. With `-v` all are shown.
    pub fn render(&self, style: &Style) -> String {
        let (shown, omitted) =
            self.rows.split_at(if style.has_details { self.rows.len() } else { self.shown });
        let mut shown: Vec<&Row> = shown.iter().collect();
        shown.sort_by_key(|row| row.place);
        let titles = self.titles.as_ref().filter(|_| !shown.is_empty());
        let mut out: String = titles.into_iter().chain(shown).map(|row| row.render(style)).collect();
        let count = omitted.iter().filter(|row| row.is_counted).count() as u64;
        if count > 0 {
            let more = if self.shown > 0 { "more " } else { "" };
            let text = counted(count, &format!("{more}{}", self.noun)) + ": -v";
            out += &Row::new("  ", Tone::Faint, text).render(style);
        }
        if out.is_empty() || self.is_attached { out } else { format!("\n{out}") }
    }
}

/// Renders sections one after another.
pub(super) fn render(sections: &[Section], style: &Style) -> String {
    sections.iter().map(|section| section.render(style)).collect()
}

/// Shows one more row of each section that `turns` has the index of, if all sections then fit into `limit` lines.
pub(super) fn grow(
    sections: &mut [Section],
    turns: impl IntoIterator<Item = usize>,
    limit: usize,
    style: &Style,
) {
    for index in turns {
        if sections[index].shown < sections[index].max_rows.min(sections[index].rows.len()) {
            sections[index].shown += 1;
            if render(sections, style).lines().count() > limit {
                sections[index].shown -= 1;
            }
        }
    }
}

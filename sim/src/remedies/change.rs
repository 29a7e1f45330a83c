//! Edits of a scenario file, with their description.

use std::fmt;

use scenarios::draft::Draft;

/// One edit. Paths are those of `--set`, and values are TOML.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Edit {
    Set(String, String),
    Remove(String),
    /// Appends a table to a top-level list.
    Push(&'static str, String),
}

/// A change of a scenario. Without edits it is one of the application, the hardware or a procedure.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Change {
    /// Where to write what, such as `topic logs` and `replication_factor=3`.
    texts: Vec<(String, String)>,
    edits: Vec<Edit>,
}

impl Change {
    pub(super) fn manual(text: String) -> Change {
        Change { texts: vec![(String::new(), text)], edits: Vec::new() }
    }

    /// Returns whether the change leaves the scenario as it is.
    pub fn is_manual(&self) -> bool {
        self.edits.is_empty()
    }

    /// Adds edits with their description, if there are any.
    pub(super) fn add(&mut self, place: &str, text: &str, edits: impl IntoIterator<Item = Edit>) {
        let (count, text) = (self.edits.len(), (place.to_owned(), text.to_owned()));
        self.edits.extend(edits);
        if self.edits.len() > count && !self.texts.contains(&text) {
            self.texts.push(text);
        }
    }

    /// Adds a condition under which the edits were made.
    pub(super) fn add_condition(&mut self, place: &str, text: &str) {
        self.texts.push((place.to_owned(), text.to_owned()));
    }

    /// Returns this change followed by one of its result, unless both set the same key.
    pub fn followed_by(&self, next: &Change) -> Option<Change> {
        let is_set =
            |path: &String| self.edits.iter().any(|edit| matches!(edit, Edit::Set(own, _) if own == path));
        if next.is_manual()
            || next.edits.iter().any(|edit| matches!(edit, Edit::Set(path, _) if is_set(path)))
        {
            return None;
        }
        Some(Change {
            texts: [&self.texts[..], &next.texts].concat(),
            edits: [&self.edits[..], &next.edits].concat(),
        })
    }

    /// Returns whether both make the same edits, in whatever order.
    pub fn is_same(&self, other: &Change) -> bool {
        self.edits.len() == other.edits.len() && self.edits.iter().all(|edit| other.edits.contains(edit))
    }

    /// Returns the arguments of `--set` that make this change; `None` if it removes a key or adds a table.
    pub fn overrides(&self) -> Option<Vec<String>> {
        let argument = |edit: &Edit| match edit {
            Edit::Set(path, value) => Some(format!("{path}={value}")),
            _ => None,
        };
        self.edits.iter().map(argument).collect()
    }

    /// Returns the changed file, which need not be valid.
    pub fn apply(&self, mut draft: Draft) -> Draft {
        draft.remove("sweep");
        for edit in &self.edits {
            match edit {
                Edit::Set(path, value) => draft.set(path, value),
                Edit::Remove(path) => draft.remove(path),
                Edit::Push(list, table) => draft.push(list, table),
            }
        }
        draft
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut texts, mut last) = (Vec::from_iter(&self.texts), None);
        texts.sort_by_key(|(place, _)| self.texts.iter().position(|(first, _)| first == place));
        for (place, text) in texts {
            match last.replace(place) {
                None if place.is_empty() => f.write_str(text)?,
                None => write!(f, "{place}: {text}")?,
                Some(last) if last == place => write!(f, ", {text}")?,
                Some(_) => write!(f, "; {place}: {text}")?,
            }
        }
        Ok(())
    }
}

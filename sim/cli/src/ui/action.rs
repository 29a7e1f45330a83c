//! What a click on the page does to a scenario.

use scenarios::draft::{Draft, DraftValue};
use scenarios::{Diagnostic, Overrides};
use serde::{Deserialize, Serialize};
use simulator::language::LANGUAGE;

use super::patch::patch;

/// The keys that say when a fault fires once, other than `at`.
const OTHER_TRIGGER_KEYS: [&str; 5] = ["when", "on", "after", "within", "phase"];

/// An edit of a scenario. Paths are those of [`Draft`], and values are as the user has typed them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "snake_case")]
pub enum Action {
    /// Sets a key, and removes those that contradict it.
    Set { path: String, value: String },
    /// Removes a key.
    Unset { path: String },
    /// Removes a table, which moves the later ones of its list.
    Remove { path: String },
    /// Adds a fault. Without a `duration`, it has no `for`.
    Inject { fault: FaultKind, target: String, at: String, duration: Option<String> },
    /// Applies the settings of a `[[variant]]` to the scenario itself.
    Variant { name: String },
}

/// A fault that a click injects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultKind {
    Crash,
    PowerLoss,
    Shutdown,
    Pause,
    Isolate,
    IsolateFromBrokers,
    ReplaceDisk,
}

impl FaultKind {
    /// Returns the text of the fault's button.
    pub(super) fn label(self) -> &'static str {
        match self {
            FaultKind::Crash => "Crash",
            FaultKind::PowerLoss => "Power loss",
            FaultKind::Shutdown => "Controlled shutdown",
            FaultKind::Pause => "Pause",
            FaultKind::Isolate => "Isolate from everything",
            FaultKind::IsolateFromBrokers => "Isolate from the other brokers",
            FaultKind::ReplaceDisk => "Replace the disk",
        }
    }

    /// Returns the key and the value of the fault in a `[[fault]]` table.
    fn entry(self, target: &str) -> (&'static str, DraftValue) {
        let crash = |mode: &str| DraftValue::table([("target", target.into()), ("mode", mode.into())]);
        let isolate = ("isolate", DraftValue::from(target));
        match self {
            FaultKind::Crash => ("crash", target.into()),
            FaultKind::PowerLoss => ("crash", crash("power")),
            FaultKind::Shutdown => ("shutdown", target.into()),
            FaultKind::Pause => ("pause", target.into()),
            FaultKind::Isolate => ("partition", DraftValue::table([isolate])),
            FaultKind::IsolateFromBrokers => {
                ("partition", DraftValue::table([isolate, ("from", "brokers".into())]))
            }
            FaultKind::ReplaceDisk => ("crash", crash("wipe")),
        }
    }
}

/// Returns the text after the actions. Neither text needs to be a valid scenario.
///
/// # Errors
///
/// Fails if the text is not TOML, or lacks the table or the variant that an action names.
pub(super) fn apply(text: &str, actions: &[Action]) -> Result<String, String> {
    let mut text = text.to_owned();
    for action in actions {
        let before = Draft::parse(&text)
            .map_err(|error| format!("the file is not valid TOML: {}; correct it or undo", error.message))?;
        let mut after = before.clone();
        match action {
            Action::Set { path, value } => set(&mut after, path, value.trim()).map_err(describe)?,
            // A draft has no variants.
            Action::Remove { path } if path == "variant" => text = super::patch::without(&text, path)?,
            Action::Remove { path } | Action::Unset { path } => after.remove(path),
            Action::Inject { fault, target, at, duration } => {
                let mut entries = vec![("at", at.as_str().into()), fault.entry(target)];
                entries.extend(duration.as_deref().map(|duration| ("for", duration.into())));
                after.push_value("fault", DraftValue::table(entries));
            }
            Action::Variant { name } => after = variant(&text, name)?,
        }
        text = patch(&text, &before, &after)?;
    }
    Ok(text)
}

fn describe(diagnostic: Diagnostic) -> String {
    match diagnostic.help {
        Some(help) => format!("{}; {help}", diagnostic.message),
        None => diagnostic.message,
    }
}

fn variant(text: &str, name: &str) -> Result<Draft, String> {
    let overrides = Overrides { variant: Some(name.to_owned()), set: Vec::new() };
    match LANGUAGE.parse_with("scenario.toml", text, &overrides) {
        Ok(parsed) => Ok(Draft::of(&parsed)),
        Err(report) => {
            let errors = report
                .diagnostics
                .into_iter()
                .filter(|diagnostic| diagnostic.severity == scenarios::Severity::Error);
            Err(errors.map(describe).collect::<Vec<_>>().join("\n"))
        }
    }
}

fn set(draft: &mut Draft, path: &str, value: &str) -> Result<(), Diagnostic> {
    // Other words are strings, also `3.9`.
    let is_toml =
        value.parse::<i128>().is_ok() || value.parse::<bool>().is_ok() || value.starts_with(['{', '[', '"']);
    let typed = match DraftValue::parse(value) {
        Some(parsed) if is_toml => parsed,
        _ => value.into(),
    };
    draft.try_set(path, typed)?;
    let Some((table, key)) = path.rsplit_once('.') else { return Ok(()) };
    match key {
        // Producers refuse to start with both.
        "acks" if !["all", "-1"].contains(&value) => draft.remove(&format!("{table}.enable.idempotence")),
        "at" if table.starts_with("fault.") => {
            for key in OTHER_TRIGGER_KEYS {
                draft.remove(&format!("{table}.{key}"));
            }
        }
        "replication_factor" | "partitions" => replace_assignment(draft, table)?,
        _ => {}
    }
    Ok(())
}

/// Replaces the `assignment` of a topic with the counts that it implies, unless the topic has them.
fn replace_assignment(draft: &mut Draft, topic: &str) -> Result<(), Diagnostic> {
    for (key, list) in [("partitions", "assignment"), ("replication_factor", "assignment.0")] {
        let count = (0..).take_while(|index| draft.get(&format!("{topic}.{list}.{index}")).is_some()).count();
        let path = format!("{topic}.{key}");
        if count > 0 && draft.get(&path).is_none() {
            draft.try_set(&path, count.into())?;
        }
    }
    draft.remove(&format!("{topic}.assignment"));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(text: &str, path: &str, value: &str) -> Result<String, String> {
        apply(text, &[Action::Set { path: path.to_owned(), value: value.to_owned() }])
    }

    #[test]
    fn a_setting_removes_what_contradicts_it() {
        let producer = "[[producer]]\nconfig = { acks = \"all\", enable.idempotence = true }\n";
        assert_eq!(
            set(producer, "producer.0.config.acks", "1").unwrap(),
            "[[producer]]\nconfig = { acks = 1 }\n"
        );
        assert_eq!(
            set("[[topic]]\nassignment = [[0, 1], [1, 2], [2, 0]]\n", "topic.0.replication_factor", "1")
                .unwrap(),
            "[[topic]]\nreplication_factor = 1\npartitions = 3\n"
        );
        assert_eq!(
            set("[[fault]]\ncrash = 'brokers'\nwhen = 'drained'\nwithin = '1s'\n", "fault.0.at", "2.5s")
                .unwrap(),
            "[[fault]]\ncrash = 'brokers'\nat = \"2.5s\"\n"
        );
    }

    #[test]
    fn an_edit_that_cannot_be_made_says_why() {
        assert_eq!(set("", "topic.0.partitions", "1").unwrap_err(), "the file has no [[topic]]");
        assert!(set("", "sed", "1").unwrap_err().ends_with("did you mean `seed`?"));
        assert!(set("a = ", "seed", "1").unwrap_err().starts_with("the file is not valid TOML"));
    }
}

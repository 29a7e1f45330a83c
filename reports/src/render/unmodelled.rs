//! Renders the configs that a scenario sets and the simulator does not model.

use super::style::{Style, Tone};

/// Renders the notice that precedes a verdict, or nothing if `configs` is empty. Each is `section: name`.
pub fn unmodelled(configs: &[String], style: &Style) -> String {
    notice(configs).map(|text| style.headline("NOT SIMULATED", Tone::Warning, &text)).unwrap_or_default()
}

pub(crate) fn notice(configs: &[String]) -> Option<String> {
    let names = configs.iter().map(|config| match config.split_once(": ") {
        Some((section, name)) => format!("{name} ({section})"),
        None => config.clone(),
    });
    let these = if configs.len() == 1 { "this setting" } else { "these settings" };
    if configs.is_empty() {
        return None;
    }

    Some(format!(
        "{}. The result ignores {these}, so a real cluster may behave differently.",
        names.into_iter().collect::<Vec<_>>().join(", ")
    ))
}

//! Runs the test scripts in `tests/scripts/`, which list commands and all their expected effects.
//!
//! A line starting with `>` is a command, `#` starts a comment, and `script: <title>` starts a new script
//! with fresh state. All other lines are the expected effects, in order.

use std::str::FromStr;

use kafkasim_broker::ids::NodeId;
use kafkasim_broker::wire::ErrorCode;

/// Defines one test per name, in which `execute` executes the commands of `scripts/<subject>_<name>.txt`.
macro_rules! scripts {
    ($subject:literal, $execute:path: $($name:ident),+ $(,)?) => {
        $(
            #[test]
            fn $name() {
                let script = include_str!(concat!(
                    env!("CARGO_MANIFEST_DIR"), "/tests/scripts/", $subject, "_", stringify!($name), ".txt"
                ));
                $crate::harness::run_script(concat!($subject, "_", stringify!($name)), script, $execute);
            }
        )+
    };
}
pub(crate) use scripts;

/// Runs a script file and compares the effects line by line. A failure message includes the actual
/// transcript.
pub fn run_script<W: Default>(name: &str, script: &str, execute: fn(&mut W, &str) -> Vec<String>) {
    assert!(script.lines().any(|line| line.starts_with('>')), "the script file has no commands");
    let mut world = W::default();
    let mut transcript = Vec::new();
    for line in script.lines() {
        if line.starts_with("script:") {
            world = W::default();
        } else if !line.is_empty() && !line.starts_with(['#', '>']) {
            continue;
        }
        transcript.push(line.to_string());
        if line.starts_with('>') {
            transcript.extend(execute(&mut world, line));
        }
    }
    let transcript = transcript.join("\n") + "\n";
    let at = transcript.lines().zip(script.lines()).take_while(|(a, b)| a == b).count();
    let line = |text: &str| text.lines().nth(at).unwrap_or("(the end)").to_string();
    assert!(
        transcript == script,
        "scripts/{name}.txt, line {}:\n  expected: {}\n  actual:   {}\n\nActual transcript:\n{transcript}",
        at + 1,
        line(script),
        line(&transcript)
    );
}

/// The arguments of a script command, in order: positional words and `name=value` pairs.
pub struct Args<'a> {
    pub positional: Vec<&'a str>,
    named: Vec<(&'a str, &'a str)>,
}

impl<'a> Args<'a> {
    pub fn of(line: &'a str) -> Self {
        let args = line.trim_start_matches('>').split_whitespace();
        let positional = args.clone().filter(|word| !word.contains('=')).collect();
        Args { positional, named: args.filter_map(|word| word.split_once('=')).collect() }
    }

    pub fn has(&self, word: &str) -> bool {
        self.positional.contains(&word)
    }

    /// Returns the positional word at index `at` as a number.
    pub fn id(&self, at: usize) -> i32 {
        self.positional[at].parse().unwrap_or_else(|_| panic!("{:?} is not an id", self.positional[at]))
    }

    pub fn values(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.named.iter().copied()
    }

    pub fn value(&self, name: &str) -> Option<&'a str> {
        self.values().find(|(key, _)| *key == name).map(|(_, value)| value)
    }

    pub fn number<T: FromStr>(&self, name: &str) -> Option<T> {
        let value = self.value(name)?;
        Some(value.parse().unwrap_or_else(|_| panic!("{name} = {value:?} is not a number")))
    }

    /// Returns the numeric argument `name`, or `default` if it is absent.
    pub fn or<T: FromStr>(&self, name: &str, default: T) -> T {
        self.number(name).unwrap_or(default)
    }

    /// Returns the node list of an argument like `name=1,2,3`.
    pub fn nodes(&self, name: &str) -> Option<Vec<NodeId>> {
        let ids = self.value(name)?.split(',');
        Some(ids.map(|id| NodeId(id.parse().expect(name))).collect())
    }

    /// Parses the positional word at index `at` as `topic/0`.
    pub fn partition(&self, at: usize) -> (&'a str, i32) {
        let (topic, number) = self.positional[at].split_once('/').expect("topic/partition");
        (topic, number.parse().expect("partition"))
    }

    /// Returns the code of the argument `error=Name`, or 0 if it is absent.
    pub fn error(&self) -> i16 {
        self.value("error").map_or(0, |name| {
            let codes = (-1..150).filter_map(ErrorCode::try_from_code);
            codes.into_iter().find(|code| format!("{code:?}") == name).expect("an error's name").code()
        })
    }
}

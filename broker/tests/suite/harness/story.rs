//! Runs the test scripts in `tests/stories/`, which list commands and all their expected effects.
//!
//! A line starting with `>` is a command, `#` starts a comment, and `story: <title>` starts a new script with
//! fresh state. All other lines are the expected effects, in order.

use std::str::FromStr;

use broker::ids::NodeId;
use broker::wire::ErrorCode;

/// Defines one test per name, in which `happens` executes the commands of `stories/<subject>_<name>.txt`.
macro_rules! stories {
    ($subject:literal, $happens:path: $($name:ident),+ $(,)?) => {
        $(
            #[test]
            fn $name() {
                let story = include_str!(concat!(
                    env!("CARGO_MANIFEST_DIR"), "/tests/stories/", $subject, "_", stringify!($name), ".txt"
                ));
                $crate::harness::play(concat!($subject, "_", stringify!($name)), story, $happens);
            }
        )+
    };
}
pub(crate) use stories;

/// Runs a script file and compares the effects line by line. A failure message includes the actual
/// transcript.
pub fn play<W: Default>(name: &str, story: &str, happens: fn(&mut W, &str) -> Vec<String>) {
    assert!(story.lines().any(|line| line.starts_with('>')), "the script file has no commands");
    let (mut world, mut happened) = (W::default(), Vec::new());
    for line in story.lines() {
        if line.starts_with("story:") {
            world = W::default();
        } else if !line.is_empty() && !line.starts_with(['#', '>']) {
            continue;
        }
        happened.push(line.to_string());
        if line.starts_with('>') {
            happened.extend(happens(&mut world, line));
        }
    }
    let happened = happened.join("\n") + "\n";
    let at = happened.lines().zip(story.lines()).take_while(|(a, b)| a == b).count();
    let line = |text: &str| text.lines().nth(at).unwrap_or("(the end)").to_string();
    assert!(
        happened == story,
        "stories/{name}.txt, line {}:\n  expected: {}\n  actual:   {}\n\nActual transcript:\n{happened}",
        at + 1,
        line(story),
        line(&happened)
    );
}

/// The arguments of a script command, in order: positional words and `name=value` pairs.
pub struct Words<'a> {
    pub plain: Vec<&'a str>,
    named: Vec<(&'a str, &'a str)>,
}

impl<'a> Words<'a> {
    pub fn of(line: &'a str) -> Self {
        let words = line.trim_start_matches('>').split_whitespace();
        let plain = words.clone().filter(|word| !word.contains('=')).collect();
        Words { plain, named: words.filter_map(|word| word.split_once('=')).collect() }
    }

    pub fn has(&self, word: &str) -> bool {
        self.plain.contains(&word)
    }

    /// Returns the positional word at index `at` as a number.
    pub fn id(&self, at: usize) -> i32 {
        self.plain[at].parse().unwrap_or_else(|_| panic!("{:?} is not an id", self.plain[at]))
    }

    pub fn values(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.named.iter().copied()
    }

    pub fn value(&self, name: &str) -> Option<&'a str> {
        self.values().find(|(known, _)| *known == name).map(|(_, value)| value)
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
        let (topic, number) = self.plain[at].split_once('/').expect("topic/partition");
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

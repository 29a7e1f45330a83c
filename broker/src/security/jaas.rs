//! Reads `sasl.jaas.config`. Source: Kafka's `JaasConfig`, which uses Java's `StreamTokenizer`.

use std::str::Chars;

use crate::collections::VecMap;

/// One login module: `CLASS FLAG key="value" ...;`.
#[derive(Clone, PartialEq, Eq)]
pub struct LoginModule {
    /// The name of its class.
    pub class: String,
    /// Its control flag, such as `required`.
    pub flag: String,
    /// Its options, without quotes and escapes. They include passwords.
    pub options: VecMap<String, String>,
}

impl LoginModule {
    /// Reads the value of the config. Returns `None` if it is malformed.
    ///
    /// Differs from Kafka: a JAAS config with a comment is refused, and a value without quotes may have any character but
    /// a space.
    pub fn parse(text: &str) -> Option<LoginModule> {
        let (class, rest) = text.trim().strip_suffix(';')?.split_once(char::is_whitespace)?;
        let rest = rest.trim_start();
        let (flag, mut rest) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
        let mut options = VecMap::new();
        while !rest.trim().is_empty() {
            let (key, after) = rest.split_once('=')?;
            let key = key.trim();
            if key.contains(|c: char| c == '/' || c.is_whitespace()) {
                return None;
            }
            let mut chars = after.trim_start().chars();
            options.insert(key.to_owned(), value(&mut chars)?);
            rest = chars.as_str();
        }
        Some(LoginModule { class: class.to_owned(), flag: flag.to_owned(), options })
    }
}

/// Consumes the value of an option.
fn value(chars: &mut Chars<'_>) -> Option<String> {
    let first = chars.next()?;
    if !matches!(first, '"' | '\'') {
        return Some([first].into_iter().chain(chars.take_while(|c| !c.is_whitespace())).collect());
    }
    let mut value = String::new();
    loop {
        let next = chars.next()?;
        if next == first {
            return Some(value);
        }
        value.push(if next == '\\' { escaped(chars)? } else { next });
    }
}

/// Consumes what follows a backslash, and returns the character that it stands for.
fn escaped(chars: &mut Chars<'_>) -> Option<char> {
    Some(match chars.next()? {
        'a' => '\x07',
        'b' => '\x08',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\x0b',
        first @ '0'..='7' => {
            let mut code = first.to_digit(8)?;
            for _ in 0..if first <= '3' { 2 } else { 1 } {
                let Some(digit) = chars.clone().next().and_then(|c| c.to_digit(8)) else { break };
                code = code * 8 + digit;
                chars.next();
            }
            char::from_u32(code)?
        }
        other => other,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quoted_option_can_have_any_character() {
        let text = r#" a.Module  required username = bob password="a=\"; \\b" x='\t\101\477\q' ; "#;
        let module = LoginModule::parse(text).unwrap();
        assert_eq!([module.class, module.flag], ["a.Module", "required"]);
        assert_eq!(module.options.values().collect::<Vec<_>>(), [r#"a="; \b"#, "bob", "\tA'7q"]);
    }

    #[test]
    fn a_malformed_module_is_refused() {
        for text in [
            "a.Module required password=\"open;",
            "a.Module required",
            "a.Module required x;",
            "a.Module required /* x */ y=z;",
        ] {
            assert!(LoginModule::parse(text).is_none(), "{text}");
        }
    }
}

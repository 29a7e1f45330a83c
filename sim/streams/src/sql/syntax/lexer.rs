//! Splits SQL text into tokens.

use super::{Span, Spanned};

const LONG_SYMBOLS: [&str; 9] = ["...", "<>", "!=", "<=", ">=", "||", ":=", "->", "=>"];

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Token<'a> {
    /// A keyword or an identifier without quotes.
    Word(&'a str),
    QuotedName(String),
    Text(String),
    Number(&'a str),
    Symbol(&'a str),
    /// A quote or a comment that does not end.
    Unterminated,
    End,
}

/// Returns the tokens of a text, without white space and comments.
pub(super) fn tokens(text: &str) -> Vec<Spanned<Token<'_>>> {
    let mut all = Vec::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let (token, length) = next(rest);
        let start = text.len() - rest.len();
        all.extend(token.map(|token| (token, Span { start, end: start + length })));
        rest = rest[length..].trim_start();
    }
    all
}

/// Returns the first token of a text and its length, or no token for a comment.
fn next(text: &str) -> (Option<Token<'_>>, usize) {
    let first = text.chars().next().unwrap_or_default();
    let word = text
        .find(|character: char| !character.is_alphanumeric() && !"_@".contains(character))
        .unwrap_or(text.len());
    let number = number_length(text);
    let unterminated = (Some(Token::Unterminated), text.len());
    match first {
        '-' if text.starts_with("--") => (None, text.find('\n').unwrap_or(text.len())),
        '/' if text.starts_with("/*") => text[2..].find("*/").map_or(unterminated, |end| (None, end + 4)),
        '\'' | '"' | '`' => unquoted(text, first).map_or(unterminated, |(content, length)| {
            (Some(if first == '\'' { Token::Text(content) } else { Token::QuotedName(content) }), length)
        }),
        _ => {
            if number > 0 && number >= word {
                (Some(Token::Number(&text[..number])), number)
            } else if word > 0 && first != '@' {
                (Some(Token::Word(&text[..word])), word)
            } else {
                let length = LONG_SYMBOLS
                    .into_iter()
                    .find(|symbol| text.starts_with(symbol))
                    .map_or(first.len_utf8(), str::len);
                (Some(Token::Symbol(&text[..length])), length)
            }
        }
    }
}

/// Returns the content and the length of the quoted text at the start, in which a repeated quote stands for one.
fn unquoted(text: &str, quote: char) -> Option<(String, usize)> {
    let mut content = String::new();
    let mut rest = &text[1..];
    loop {
        let (part, after) = rest.split_once(quote)?;
        content += part;
        let Some(later) = after.strip_prefix(quote) else { return Some((content, text.len() - after.len())) };
        content.push(quote);
        rest = later;
    }
}

/// Returns the length of the number at the start, or 0.
fn number_length(text: &str) -> usize {
    let digits = |from: usize| from + text[from..].bytes().take_while(u8::is_ascii_digit).count();
    let whole = digits(0);
    let end = if text[whole..].starts_with('.') { digits(whole + 1) } else { whole };
    if text[..end].trim_matches('.').is_empty() {
        return 0;
    }
    let exponent = text[end..]
        .strip_prefix(['e', 'E'])
        .map(|rest| text.len() - rest.strip_prefix(['+', '-']).unwrap_or(rest).len());
    exponent.filter(|start| digits(*start) > *start).map_or(end, digits)
}

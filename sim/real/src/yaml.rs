//! Loads YAML into JSON values, with aliases and merge keys resolved. Every scalar stays the text that was
//! written, as Kafka's configs are.
//!
//! The parser is a port of libyaml, like those of Docker Compose, Helm and Prometheus. It accepts more than YAML 1.2.

use std::collections::BTreeMap;

use libyaml_safer::{EventData, Parser, ScalarStyle};
use serde_json::{Map, Value};

const MAX_DEPTH: usize = 100;
/// The most bytes that aliases may add to a file.
const MAX_ALIASED_BYTES: usize = 10_000_000;

/// The number of a line that is not valid YAML, or is nested too deeply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InvalidLine(pub usize);

/// Returns the documents of a file that are not empty.
pub fn documents(text: &str) -> Result<Vec<Value>, InvalidLine> {
    // A block scalar at the end of a file needs its line break.
    let text = format!("{text}\n");
    let mut parser = Parser::new();
    parser.set_input(text.as_bytes());
    let mut loader = Loader { parser, anchors: BTreeMap::new(), aliased_bytes: 0 };
    let mut documents = Vec::new();
    while let Some(document) = loader.node(0)? {
        documents.extend(Some(document).filter(|document| !document.is_null()));
    }
    Ok(documents)
}

struct Loader<'a> {
    parser: Parser<&'a [u8]>,
    anchors: BTreeMap<String, Value>,
    aliased_bytes: usize,
}

impl Loader<'_> {
    /// Returns the next node, or `None` at the end of the enclosing collection or of the file.
    fn node(&mut self, depth: usize) -> Result<Option<Value>, InvalidLine> {
        let Some(next) = self.parser.next() else { return Ok(None) };
        let event =
            next.map_err(|error| InvalidLine(error.problem_mark().map_or(1, |mark| mark.line as usize + 1)))?;
        let invalid = InvalidLine(event.start_mark.line as usize + 1);
        if depth > MAX_DEPTH || self.aliased_bytes > MAX_ALIASED_BYTES {
            return Err(invalid);
        }
        let (value, anchor) = match event.data {
            EventData::SequenceEnd | EventData::MappingEnd | EventData::StreamEnd => return Ok(None),
            EventData::Scalar { value, style, anchor, .. } => {
                let is_null = style == ScalarStyle::Plain && ["", "~", "null"].contains(&&*value);
                (if is_null { Value::Null } else { Value::from(value) }, anchor)
            }
            EventData::SequenceStart { anchor, .. } => (Value::Array(self.children(depth)?), anchor),
            EventData::MappingStart { anchor, .. } => {
                (mapping(self.children(depth)?).ok_or(invalid)?, anchor)
            }
            EventData::Alias { anchor } => {
                let value = self.anchors.get(&anchor).cloned().ok_or(invalid)?;
                self.aliased_bytes += value.to_string().len();
                (value, None)
            }
            _ => return self.node(depth),
        };
        if let Some(anchor) = anchor {
            self.anchors.insert(anchor, value.clone());
        }
        Ok(Some(value))
    }

    fn children(&mut self, depth: usize) -> Result<Vec<Value>, InvalidLine> {
        std::iter::from_fn(|| self.node(depth + 1).transpose()).collect()
    }
}

/// Builds a mapping from alternating keys and values. Its own keys override merged ones. Returns `None` if a
/// key is a mapping, as in the template `{{ .Values.x }}`.
fn mapping(children: Vec<Value>) -> Option<Value> {
    let mut map = Map::new();
    let mut children = children.into_iter();
    while let (Some(key), Some(value)) = (children.next(), children.next()) {
        match key.as_str() {
            Some("<<") => {
                for (key, value) in items(&value).iter().flat_map(entries) {
                    map.entry(key).or_insert_with(|| value.clone());
                }
            }
            Some(key) => _ = map.insert(key.to_owned(), value),
            None if key.is_object() => return None,
            None => _ = map.insert(text(&key), value),
        }
    }
    Some(Value::Object(map))
}

/// Returns the items of a list. Any other value is a list of one, and null an empty one.
pub fn items(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        single => std::slice::from_ref(single),
    }
}

/// Returns the entries of a mapping, or none for any other value.
pub fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Returns a scalar, or the scalars of a list joined by commas.
pub fn text(value: &Value) -> String {
    items(value).iter().filter_map(Value::as_str).collect::<Vec<_>>().join(",")
}

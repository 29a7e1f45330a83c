//! Loads YAML into JSON values, with aliases and merge keys resolved. Every scalar stays the text that was
//! written, as Kafka's configs are.

use std::collections::BTreeMap;

use saphyr_parser::{Event, Parser, ScalarStyle, StrInput};
use serde_json::{Map, Value};

const MAX_DEPTH: usize = 100;
/// The most bytes that aliases may add to a file.
const MAX_ALIASED_BYTES: usize = 10_000_000;

/// The number of a line that is not valid YAML, or is nested too deeply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InvalidLine(pub usize);

/// Returns the documents of a file that are not empty.
pub fn documents(text: &str) -> Result<Vec<Value>, InvalidLine> {
    let mut loader =
        Loader { parser: Parser::new_from_str(text), anchors: BTreeMap::new(), aliased_bytes: 0 };
    let mut documents = Vec::new();
    while let Some(document) = loader.node(0)? {
        documents.extend(Some(document).filter(|document| !document.is_null()));
    }
    Ok(documents)
}

struct Loader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    anchors: BTreeMap<usize, Value>,
    aliased_bytes: usize,
}

impl Loader<'_> {
    /// Returns the next node, or `None` at the end of the enclosing collection or of the file.
    fn node(&mut self, depth: usize) -> Result<Option<Value>, InvalidLine> {
        let Some(next) = self.parser.next() else { return Ok(None) };
        let (event, span) = next.map_err(|error| InvalidLine(error.marker().line()))?;
        if depth > MAX_DEPTH || self.aliased_bytes > MAX_ALIASED_BYTES {
            return Err(InvalidLine(span.start.line()));
        }
        let (value, anchor) = match event {
            Event::SequenceEnd | Event::MappingEnd | Event::StreamEnd => return Ok(None),
            Event::Scalar(text, ScalarStyle::Plain, anchor, _) if ["", "~", "null"].contains(&&*text) => {
                (Value::Null, anchor)
            }
            Event::Scalar(text, _, anchor, _) => (Value::from(text), anchor),
            Event::SequenceStart(anchor, _) => (Value::Array(self.children(depth)?), anchor),
            Event::MappingStart(anchor, _) => {
                (mapping(self.children(depth)?).ok_or(InvalidLine(span.start.line()))?, anchor)
            }
            Event::Alias(anchor) => {
                let value = self.anchors.get(&anchor).cloned().unwrap_or_default();
                self.aliased_bytes += value.to_string().len();
                (value, 0)
            }
            _ => return self.node(depth),
        };
        if anchor > 0 {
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
    let (mut map, mut children) = (Map::new(), children.into_iter());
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
    Vec::from_iter(items(value).iter().filter_map(Value::as_str)).join(",")
}

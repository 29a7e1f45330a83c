//! The properties of `WITH` and `SET`.

use super::syntax::{CreateHeader, Parser, Span, Spanned};
use super::{Compiler, suggest};
use crate::format::{Encoding, Schema, TimestampColumn};
use crate::query::Relation;
use crate::time::{LETTERS, Pattern};
use crate::types::{Column, Type};

const PROPERTIES: &str = "KAFKA_TOPIC PARTITIONS REPLICAS FORMAT KEY_FORMAT VALUE_FORMAT KEY_DELIMITER VALUE_DELIMITER WRAP_SINGLE_VALUE \
                          TIMESTAMP TIMESTAMP_FORMAT WINDOW_TYPE WINDOW_SIZE KEY_SCHEMA_FULL_NAME VALUE_SCHEMA_FULL_NAME VALUE_AVRO_SCHEMA_FULL_NAME";
const JSON: Encoding = Encoding::Json { is_wrapped: true };
/// The formats that need a schema registry. Their records are JSON here.
const REGISTRY_FORMATS: [&str; 4] = ["AVRO", "PROTOBUF", "PROTOBUF_NOSR", "JSON_SR"];
/// The default formats of keys and values. As in ksqlDB, values have none.
pub(super) const DEFAULT_ENCODINGS: [Option<Encoding>; 2] = [Some(Encoding::Kafka), None];

/// An invalid property: its location, the message and the help.
type Invalid = (Span, String, String);

/// The properties of one statement.
struct Properties<'a>(&'a CreateHeader);

impl<'a> Properties<'a> {
    fn get(&self, name: &str) -> Option<&'a Spanned<String>> {
        self.0.properties.iter().find(|(property, _)| property.text == name).map(|(_, value)| value)
    }

    /// Parses a property if it is given. The error of `parse` is the help.
    fn parse<T>(
        &self,
        name: &str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<Option<T>, Invalid> {
        let parsed = self.get(name).map(|(value, span)| {
            parse(value).map_err(|help| (*span, format!("{name} cannot be `{value}`"), help))
        });
        parsed.transpose()
    }

    /// Fails with `help` if a property is given although it is not allowed.
    fn allow(&self, name: &str, is_allowed: bool, help: &str) -> Result<(), Invalid> {
        self.parse(name, |_| if is_allowed { Ok(()) } else { Err(help.to_owned()) }).map(drop)
    }

    fn require(&self, is_met: bool, message: &str, help: &str) -> Result<(), Invalid> {
        if is_met { Ok(()) } else { Err((self.0.name.span, message.to_owned(), help.to_owned())) }
    }

    /// Returns the name of the property that has the format of `KEY` or of `VALUE`.
    fn format_property(&self, part: &str) -> String {
        if self.get("FORMAT").is_some() { "FORMAT".to_owned() } else { format!("{part}_FORMAT") }
    }

    fn format(&self, part: &str) -> Option<String> {
        self.get(&self.format_property(part)).map(|(name, _)| name.to_uppercase())
    }

    /// Returns the encoding of `KEY` or of `VALUE`, which has these columns.
    fn encoding(&self, part: &str, columns: &[Column], default: Encoding) -> Result<Encoding, Invalid> {
        self.allow(&format!("{part}_FORMAT"), self.get("FORMAT").is_none(), "FORMAT already sets it")?;
        let property = self.format_property(part);
        let format = self.format(part).unwrap_or_default();
        let mut encoding = self.parse(&property, encoding_named)?.unwrap_or(default);
        self.allow(&property, format != "NONE" || columns.is_empty(), "NONE is for a key without columns")?;
        for name in [format!("{part}_SCHEMA_FULL_NAME"), format!("{part}_AVRO_SCHEMA_FULL_NAME")] {
            self.allow(
                &name,
                REGISTRY_FORMATS.contains(&&*format),
                "it needs a format with a schema registry",
            )?;
        }
        let name = format!("{part}_DELIMITER");
        self.allow(&name, matches!(encoding, Encoding::Delimited(_)), "it needs the DELIMITED format")?;
        encoding = self.parse(&name, delimiter)?.map_or(encoding, Encoding::Delimited);
        match (unsupported(encoding, columns), self.get(&property)) {
            (Some(reason), Some((value, span))) => {
                Err((*span, format!("{property} cannot be `{value}`"), reason))
            }
            (Some(reason), None) => {
                Err((self.0.name.span, reason, format!("set another format, as in WITH ({property}='JSON')")))
            }
            (None, _) => Ok(encoding),
        }
    }

    fn apply_formats(&self, schema: &mut Schema, is_declared: bool) -> Result<(), Invalid> {
        let has_map =
            schema.keys.iter().any(|column| column.kind.contains(&|kind| matches!(kind, Type::Map(..))));
        let has_registry = |part| {
            self.format(part)
                .is_some_and(|format| REGISTRY_FORMATS.contains(&&*format) && !format.ends_with("NOSR"))
        };
        self.require(
            !(schema.values.is_empty() && has_registry("VALUE")),
            "there is no schema registry that has the value columns",
            "declare them",
        )?;
        self.require(
            !(is_declared && schema.keys.is_empty() && has_registry("KEY")),
            "there is no schema registry that has the key columns",
            "declare them, or set KEY_FORMAT='NONE' and VALUE_FORMAT",
        )?;
        self.require(!has_map, "a key cannot contain a map", "use a STRUCT")?;
        let is_needed =
            is_declared || !schema.keys.is_empty() || self.format("KEY").as_deref() == Some("NONE");
        self.allow("KEY_FORMAT", is_needed, "the result has no key")?;
        schema.key_encoding = self.encoding("KEY", &schema.keys, schema.key_encoding)?;
        schema.value_encoding = self.encoding("VALUE", &schema.values, schema.value_encoding)?;
        let wraps = self.parse("WRAP_SINGLE_VALUE", |text| {
            if schema.values.len() != 1 {
                Err("it needs exactly one value column".to_owned())
            } else {
                match text.to_lowercase().parse() {
                    Ok(true) if matches!(schema.value_encoding, Encoding::Kafka | Encoding::Delimited(_)) => {
                        Err("this format cannot wrap a value".to_owned())
                    }
                    Ok(false) if schema.value_encoding == Encoding::Protobuf => {
                        Err("this format always wraps a value".to_owned())
                    }
                    parsed => parsed.map_err(|_| "write true or false".to_owned()),
                }
            }
        })?;
        for (encoding, wraps) in [
            (&mut schema.key_encoding, schema.keys.len() > 1),
            (&mut schema.value_encoding, wraps != Some(false)),
        ] {
            if let Encoding::Json { is_wrapped } = encoding {
                *is_wrapped = wraps;
            }
        }
        Ok(())
    }

    fn apply_window(&self, schema: &mut Schema, is_declared: bool) -> Result<(), Invalid> {
        self.allow(
            "WINDOW_TYPE",
            is_declared && !schema.keys.is_empty(),
            "it is for a declared stream or table with a key",
        )?;
        let has_size = self.parse("WINDOW_TYPE", |name| match name.to_uppercase().as_str() {
            "TUMBLING" | "HOPPING" => Ok(true),
            "SESSION" => Ok(false),
            _ => Err(suggest(name, ["TUMBLING", "HOPPING", "SESSION"])),
        })?;
        self.allow("WINDOW_SIZE", has_size == Some(true), "it needs a WINDOW_TYPE of TUMBLING or HOPPING")?;
        let duration = |text: &str| Parser::of_statements(text).first_mut()?.duration().ok();
        let size = self.parse("WINDOW_SIZE", |text| {
            duration(text).ok_or_else(|| "write a duration, such as '30 SECONDS'".to_owned())
        })?;
        schema.is_windowed |= has_size.is_some();
        self.require(
            has_size != Some(true) || size.is_some(),
            "this window type needs a size",
            "add WINDOW_SIZE",
        )
    }

    fn apply_timestamp(&self, schema: &mut Schema) -> Result<(), Invalid> {
        let help = format!("use the letters {LETTERS}, and quote other ones");
        let pattern = self.parse("TIMESTAMP_FORMAT", |text| {
            Pattern::new(text, LETTERS).map(|_| text.to_owned()).ok_or(help)
        })?;
        let kinds: &[Type] =
            if pattern.is_some() { &[Type::String] } else { &[Type::Bigint, Type::Timestamp] };
        let index = self.parse("TIMESTAMP", |name| {
            let name = name
                .strip_prefix(['`', '"'])
                .map_or(name.to_uppercase(), |rest| rest.trim_end_matches(['`', '"']).to_owned());
            let found = schema
                .keys
                .iter()
                .chain(&schema.values)
                .position(|column| column.name == name && kinds.contains(&column.kind));
            found.ok_or_else(|| {
                "name a BIGINT or TIMESTAMP column, or a STRING column together with TIMESTAMP_FORMAT"
                    .to_owned()
            })
        })?;
        schema.timestamp = index.map(|index| TimestampColumn { index, pattern });
        Ok(())
    }

    fn apply_topic(&self, relation: &mut Relation) -> Result<(), Invalid> {
        let count = |text: &str| {
            text.parse()
                .ok()
                .filter(|n| (1..=10_000).contains(n))
                .ok_or_else(|| "write a number from 1 to 10000".to_owned())
        };
        relation.topic = self.get("KAFKA_TOPIC").map_or(&relation.name, |(topic, _)| topic).clone();
        let partitions = self.parse("PARTITIONS", count)?;
        let replicas = self.parse("REPLICAS", count)?;
        relation.partitions = partitions;
        relation.replicas = replicas;
        Ok(())
    }
}

fn encoding_named(name: &str) -> Result<Encoding, String> {
    match name.to_uppercase().as_str() {
        "KAFKA" | "NONE" => Ok(Encoding::Kafka),
        "DELIMITED" => Ok(Encoding::Delimited(',')),
        "PROTOBUF" | "PROTOBUF_NOSR" => Ok(Encoding::Protobuf),
        name if name == "JSON" || REGISTRY_FORMATS.contains(&name) => Ok(JSON),
        name => {
            Err(suggest(name, ["JSON", "DELIMITED", "KAFKA", "NONE"].into_iter().chain(REGISTRY_FORMATS)))
        }
    }
}

fn delimiter(text: &str) -> Result<char, String> {
    match text {
        "TAB" => Ok('\t'),
        "SPACE" => Ok(' '),
        _ => text
            .parse()
            .ok()
            .filter(|delimiter: &char| !delimiter.is_whitespace() && *delimiter != '"')
            .ok_or_else(|| "write one character, TAB or SPACE".to_owned()),
    }
}

/// Returns why a format cannot have these columns, if it cannot.
fn unsupported(encoding: Encoding, columns: &[Column]) -> Option<String> {
    let (format, is_supported): (_, fn(&Type) -> bool) = match encoding {
        Encoding::Kafka if columns.len() > 1 => {
            return Some("the KAFKA format supports only one column".to_owned());
        }
        Encoding::Kafka => ("KAFKA", |kind| {
            matches!(kind, Type::Int | Type::Bigint | Type::Double | Type::String | Type::Bytes)
        }),
        Encoding::Delimited(_) => ("DELIMITED", |kind| !kind.is_nested()),
        Encoding::Json { .. } | Encoding::Protobuf => ("JSON", |kind| {
            !kind.contains(&|kind| matches!(kind, Type::Map(key, _) if **key != Type::String))
        }),
    };
    columns
        .iter()
        .find(|column| !is_supported(&column.kind))
        .map(|column| format!("the {format} format does not support the column {column}"))
}

impl Compiler<'_> {
    /// Applies the `WITH` clause to a relation, whose schema has the default formats.
    pub(super) fn apply_properties(
        &mut self,
        relation: &mut Relation,
        head: &CreateHeader,
        is_declared: bool,
    ) {
        for (n, (name, _)) in head.properties.iter().enumerate() {
            if !PROPERTIES.split(' ').any(|property| property == name.text) {
                self.error(
                    name.span,
                    format!("unknown property `{}`", name.written),
                    suggest(&name.text, PROPERTIES.split(' ')),
                );
            }
            let is_repeated = head.properties[..n].iter().any(|(other, _)| other.text == name.text);
            self.check(name.span, [(is_repeated, "this property is given twice", "leave one out")]);
        }
        let properties = Properties(head);
        let lacks_format = is_declared
            && properties.get("KAFKA_TOPIC").is_some()
            && properties.format("VALUE").is_none()
            && self.default_encodings[1].is_none();
        let results = [
            properties.require(!lacks_format, "VALUE_FORMAT is missing", "add VALUE_FORMAT='JSON' to WITH"),
            properties.apply_topic(relation),
            properties.apply_formats(&mut relation.schema, is_declared),
            properties.apply_window(&mut relation.schema, is_declared),
            properties.apply_timestamp(&mut relation.schema),
        ];
        for (span, message, help) in results.into_iter().filter_map(Result::err) {
            self.error(span, message, help);
        }
        let mut formats = ["VALUE", "KEY"].into_iter().filter_map(|part| properties.format(part));
        if let Some(format) = formats.find(|format| REGISTRY_FORMATS.contains(&&**format)) {
            self.script.notes.push(format!(
                "the {format} encoding of {} is not simulated: its records are JSON",
                relation.name
            ));
        }
    }

    /// Handles a `SET` statement.
    pub(super) fn set(&mut self, (name, span): &Spanned<String>, (value, value_span): &Spanned<String>) {
        // This is the default.
        if name == "auto.offset.reset" && value == "earliest" {
            return;
        }
        let part = name
            .strip_prefix("ksql.persistence.default.format.")
            .and_then(|part| ["key", "value"].iter().position(|side| *side == part));
        match (part, encoding_named(value)) {
            (Some(part), Ok(encoding)) => self.default_encodings[part] = Some(encoding),
            (Some(_), Err(help)) => self.error(*value_span, format!("{name} cannot be `{value}`"), help),
            _ => self.error(
                *span,
                format!("setting {name} is not supported"),
                "put settings of Kafka Streams in the `config` of a [[stream]]",
            ),
        }
    }
}

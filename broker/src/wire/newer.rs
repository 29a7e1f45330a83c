//! The versions of Kafka 4.4 that `kafka-protocol` lacks. Each is converted to and from the version before
//! it, so that one struct serves all versions of a message:
//!
//! - A topic id that replaces a topic name is kept in the `name` field, as text: see [`super::topic_id_of`].
//! - Fields that are added at the end of a struct are kept in its tagged field [`ADDED_FIELDS`].

use bytes::Bytes;

use super::ApiKey;
use crate::ids::TopicId;
use crate::records::{FieldReader, FieldWriter, Malformed};

/// The tag under which a struct's `unknown_tagged_fields` holds the encoded fields that its newest version
/// adds. Kafka does not use this tag.
pub const ADDED_FIELDS: i32 = 100;

/// A part of a struct in the flexible encoding.
#[derive(Debug)]
pub(super) enum Part {
    /// Numbers, booleans or UUIDs of this many bytes in total.
    Fixed(usize),
    /// A string, which may be null.
    Text,
    /// An array of 32-bit integers.
    Ints,
    /// An array of structs, which may be null.
    Structs(&'static [Part]),
    /// A topic id in place of a topic name.
    Topic,
    /// The new fields at the end of a struct, and the encoding of their defaults.
    Added(&'static [Part], &'static [u8]),
}
use Part::*;

/// The newest version of an API, with the layouts of its messages. A layout is empty if it has not changed.
#[derive(Debug, Clone, Copy)]
pub(super) struct NewerVersion {
    pub version: i16,
    pub request: &'static [Part],
    pub response: &'static [Part],
}

const COMMITS: Part = Structs(&[Topic, Structs(&[Fixed(16), Text])]);
const COMMIT_RESULTS: &[Part] = &[Fixed(4), Structs(&[Topic, Structs(&[Fixed(6)])])];
const WANTED_OFFSETS: Part = Structs(&[Text, Text, Fixed(4), Structs(&[Topic, Ints])]);
const OFFSETS: Part = Structs(&[Text, Structs(&[Topic, Structs(&[Fixed(16), Text, Fixed(2)])]), Fixed(2)]);
/// Adds `transaction_version` (KIP-1228).
const MARKERS: Part = Structs(&[Fixed(11), Structs(&[Text, Ints]), Fixed(4), Added(&[Fixed(1)], &[0])]);
/// Adds `error_message`.
const DELETED_GROUPS: Part = Structs(&[Text, Fixed(2), Added(&[Text], &[0])]);
/// Adds `is_cordoned` (KIP-1066).
const LOG_DIRS: Part =
    Structs(&[Fixed(2), Text, Structs(&[Text, Structs(&[Fixed(21)])]), Fixed(16), Added(&[Fixed(1)], &[0])]);
/// Adds `ack_when_committed` (KIP-1186).
const VOTER: &[Part] = &[Text, Fixed(24), Structs(&[Text, Text, Fixed(2)]), Added(&[Fixed(1)], &[1])];
/// Adds `cluster_id` and `node_id` (KIP-1242).
const CLIENT: &[Part] = &[Text, Text, Added(&[Text, Fixed(4)], &[0, 0xff, 0xff, 0xff, 0xff])];

/// Returns the version of an API that follows the last one of `kafka-protocol`, if Kafka 4.4 has one. Source:
/// the message schemas of Kafka 4.4.0.
#[inline]
pub(super) fn newer_version(api_key: ApiKey) -> Option<NewerVersion> {
    let (version, request, response): (i16, &[Part], &[Part]) = match api_key {
        ApiKey::ListOffsets => (11, &[], &[]),
        ApiKey::OffsetCommit => (10, &[Text, Fixed(4), Text, Text, COMMITS], COMMIT_RESULTS),
        ApiKey::OffsetFetch => (10, &[WANTED_OFFSETS, Fixed(1)], &[Fixed(4), OFFSETS]),
        ApiKey::TxnOffsetCommit => (6, &[Text, Text, Fixed(14), Text, Text, COMMITS], COMMIT_RESULTS),
        ApiKey::WriteTxnMarkers => (2, &[MARKERS], &[]),
        ApiKey::DeleteGroups => (3, &[], &[Fixed(4), DELETED_GROUPS]),
        ApiKey::DescribeLogDirs => (5, &[], &[Fixed(6), LOG_DIRS]),
        ApiKey::AddRaftVoter => (1, VOTER, &[]),
        ApiKey::ApiVersions => (5, CLIENT, &[]),
        _ => return None,
    };
    Some(NewerVersion { version, request, response })
}

/// The version to which a message is converted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    Older,
    Newer,
}

/// Converts a message body between the version with this layout and the version before it.
///
/// # Errors
///
/// Fails if the body does not follow the layout.
pub(super) fn convert(body: Bytes, layout: &[Part], target: Target) -> Result<Bytes, Malformed> {
    if layout.is_empty() {
        return Ok(body);
    }
    let mut out = FieldWriter::flexible();
    convert_struct(layout, target, &mut FieldReader::flexible(&body), &mut out)?;
    Ok(out.finish())
}

fn convert_struct(
    parts: &[Part],
    target: Target,
    from: &mut FieldReader<'_>,
    out: &mut FieldWriter,
) -> Result<(), Malformed> {
    convert_parts(parts, target, from, out)?;
    let mut added = FieldWriter::flexible();
    if let (Some(Added(parts, _)), Target::Older) = (parts.last(), target) {
        convert_parts(parts, target, from, &mut added)?;
    }
    let mut tagged = Vec::new();
    for _ in 0..from.varint()? {
        let tag = from.varint()?;
        let length = from.varint()?;
        tagged.push((tag, Some(Bytes::copy_from_slice(from.raw(length as usize)?))));
    }
    if let Some(Added(_, defaults)) = parts.last() {
        let kept = tagged.extract_if(.., |(tag, _)| *tag == ADDED_FIELDS as u32).last();
        match target {
            Target::Older => tagged.push((ADDED_FIELDS as u32, Some(added.finish()))),
            Target::Newer => out.raw(kept.and_then(|(_, fields)| fields).as_deref().unwrap_or(defaults)),
        }
    }
    out.end(&tagged);
    Ok(())
}

fn convert_parts(
    parts: &[Part],
    target: Target,
    from: &mut FieldReader<'_>,
    out: &mut FieldWriter,
) -> Result<(), Malformed> {
    for part in parts {
        match part {
            Fixed(bytes) => out.raw(from.raw(*bytes)?),
            Text => out.text(from.text()?),
            Ints => _ = out.put(&from.get::<Vec<i32>>()?),
            Structs(parts) => {
                let length = from.length()?;
                out.length(length);
                (0..length.unwrap_or(0)).try_for_each(|_| convert_struct(parts, target, from, out))?;
            }
            Topic if target == Target::Older => out.text(Some(&from.get::<TopicId>()?.to_string())),
            Topic => {
                let id = from.text()?.and_then(super::topic_id_of);
                out.put(&id.ok_or(Malformed("a topic name where this version needs a topic id"))?);
            }
            Added(..) => {}
        }
    }
    Ok(())
}

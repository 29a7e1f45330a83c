//! The one way to write and to read a document as JSON.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::model::{
    BenchReport, Certificate, Explanation, HistoryReport, MuseumReport, Report, RunDiff, RunMeta,
    SuiteReport, SweepReport,
};

/// A document with a versioned schema name as its first field.
///
/// Its methods are compiled here and once: serde's code for a whole report is large, and generic functions would bring it
/// into every crate that calls them.
pub trait Document: Serialize + DeserializeOwned {
    /// Name and major version, e.g. `kafkasim.report/1`.
    const SCHEMA: &'static str;
    /// The name under which the document lies in its directory.
    const FILE_NAME: &'static str;

    /// As [`to_canonical_json`] writes it.
    fn to_json(&self) -> String;

    /// Reads what names [`Self::SCHEMA`]. Callers want [`read`].
    fn from_json(text: &str) -> serde_json::Result<Self>;
}

macro_rules! documents {
    ($($document:ident: $schema:literal in $file_name:literal),+ $(,)?) => {$(
        impl Document for $document {
            const SCHEMA: &'static str = $schema;
            const FILE_NAME: &'static str = $file_name;

            fn to_json(&self) -> String {
                to_canonical_json(self)
            }

            fn from_json(text: &str) -> serde_json::Result<Self> {
                serde_json::from_str(text)
            }
        }
    )+};
}

documents! {
    Report: "kafkasim.report/1" in "report.json",
    SuiteReport: "kafkasim.suite/1" in "suite.json",
    SweepReport: "kafkasim.sweep/1" in "sweep.json",
    RunMeta: "kafkasim.run-meta/1" in "run-meta.json",
    BenchReport: "kafkasim.bench/1" in "bench.json",
    MuseumReport: "kafkasim.museum/1" in "museum.json",
    HistoryReport: "kafkasim.history-report/1" in "history-report.json",
    Certificate: "kafkasim.certificate/1" in "certificate.json",
    Explanation: "kafkasim.explanation/1" in "explanation.json",
    RunDiff: "kafkasim.diff/1" in "diff.json",
}

/// Why a text is not the document that was asked for.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// Not JSON, or JSON without the fields of the document.
    #[error("not a {expected} document: {source}")]
    Malformed {
        /// The schema that was asked for.
        expected: &'static str,
        /// What serde_json says, with line and column.
        source: serde_json::Error,
    },
    /// A document of another kind or of another major version.
    #[error("expected a {expected} document, found `{found}`")]
    OtherSchema {
        /// The schema that was asked for.
        expected: &'static str,
        /// The schema that the text names.
        found: String,
    },
}

/// JSON of `value`: two spaces of indentation, fields in declared order, a newline at the end. The same value gives
/// the same bytes everywhere.
///
/// It never goes through `serde_json::Value`, whose field order depends on the features of the whole build.
pub fn to_canonical_json<T: Serialize>(value: &T) -> String {
    let mut text = serde_json::to_string_pretty(value)
        .expect("documents have string keys and derived Serialize, which cannot fail");
    text.push('\n');
    text
}

/// Reads a document and verifies its schema name. Fields that this version does not know are ignored.
///
/// # Errors
/// [`ReadError::OtherSchema`] when the text names another schema, [`ReadError::Malformed`] when it is not JSON or
/// lacks a field.
pub fn read<T: Document>(text: &str) -> Result<T, ReadError> {
    #[derive(Deserialize)]
    struct Head {
        schema: String,
    }
    let malformed = |source| ReadError::Malformed { expected: T::SCHEMA, source };
    let head: Head = serde_json::from_str(text).map_err(malformed)?;
    if head.schema != T::SCHEMA {
        return Err(ReadError::OtherSchema { expected: T::SCHEMA, found: head.schema });
    }
    T::from_json(text).map_err(malformed)
}

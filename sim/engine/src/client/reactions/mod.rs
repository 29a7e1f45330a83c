//! How each client library reacts to each error code of each API.
//!
//! `measured.tsv` holds what the real clients did; `sim/interop/run errors` writes and verifies it.
//! `differences.tsv` lists where the simulated clients do something else, and why. `README.md` defines the
//! words of both, and is the start of `docs/reference/client-errors.md`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use broker::io::{Effect, ExitReason};
use broker::wire::{ApiKey, ClientError, ErrorCode, REJECTABLE};
use plan::history::error_codes;
use scenarios::model::ClientLibrary;

use super::errors::{error_name, means_stale_metadata};
use crate::host::Outputs;

const MEASURED: &str = include_str!("measured.tsv");
const DIFFERENCES: &str = include_str!("differences.tsv");

/// The simulated reactions, by library, client, request and error.
static CELLS: LazyLock<BTreeMap<[&str; 4], &str>> = LazyLock::new(|| {
    let measured = rows(MEASURED).flat_map(|[client, request, error, java, librdkafka]| {
        [(["java", client, request, error], java), (["librdkafka", client, request, error], librdkafka)]
    });
    let differences = rows(DIFFERENCES)
        .map(|[library, client, request, error, words, _]| ([library, client, request, error], words));
    measured.filter(|(_, words)| *words != "-").chain(differences).collect()
});

fn rows<const N: usize>(table: &str) -> impl Iterator<Item = [&str; N]> {
    table
        .lines()
        .skip(1)
        .map(|line| line.split('\t').collect::<Vec<_>>().try_into().expect("rows are complete"))
}

/// Returns the requests and errors that the table lists for a kind of client, such as `"idempotent"`.
pub fn measured_errors(kind: &str) -> Vec<(ApiKey, ErrorCode)> {
    let codes: BTreeMap<String, ErrorCode> = error_codes().map(|code| (error_name(code), code)).collect();
    let parse = |[client, request, error, _, _]: [&str; 5]| {
        if client != kind {
            return None;
        }
        let code = codes.get(error)?;
        Some((*REJECTABLE.iter().find(|api| format!("{api:?}") == request)?, *code))
    };
    rows(MEASURED).filter_map(parse).collect()
}

/// A kind of client: a producer by its guarantees, or a consumer by its `group.protocol`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ClientKind {
    Plain,
    Idempotent,
    Transactional,
    Classic,
    Consumer,
}

/// What a client does after an error. If nothing is set, it sends the request again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Reaction {
    /// The client cannot be used any more.
    pub is_fatal: bool,
    /// The request is not retried: its records, its commit or its transaction fail.
    pub fails: bool,
    /// The member has lost its partitions, and joins again.
    pub loses: bool,
    /// The member takes part in a rebalance.
    pub rejoins: bool,
    /// The consumer applies `auto.offset.reset`.
    pub resets: bool,
    /// The client looks up its coordinator again.
    pub rediscovers: bool,
    /// The client refreshes its metadata.
    pub refreshes: bool,
}

impl Reaction {
    /// Returns the reaction to an error. One that was not measured is retried if Kafka defines it as retriable,
    /// and otherwise treated like UNKNOWN_SERVER_ERROR. A library that has no column reacts like Java.
    pub fn of(library: ClientLibrary, client: ClientKind, api: ApiKey, error: ErrorCode) -> Reaction {
        use ErrorCode::*;
        let library = if library.row().is_some() { ClientLibrary::Java } else { library }.name();
        let client = format!("{client:?}").to_lowercase();
        let cell = |error| {
            CELLS
                .get(&[library, &*client, &*format!("{api:?}"), &*error_name(error)])
                .map(|words| Reaction::parse(words))
        };
        let is_retriable = ClientError::Code(error).is_retriable();
        cell(error).or_else(|| cell(UnknownServerError).filter(|_| !is_retriable)).unwrap_or(Reaction {
            rediscovers: matches!(error, NotCoordinator | CoordinatorNotAvailable | RequestTimedOut),
            refreshes: means_stale_metadata(error),
            ..Reaction::default()
        })
    }

    fn parse(words: &str) -> Reaction {
        let has = |word| words.split('+').any(|part| part == word);
        Reaction {
            is_fatal: has("fatal"),
            fails: has("fail") || has("abort") || has("fatal"),
            loses: has("lose"),
            rejoins: has("rejoin"),
            resets: has("reset"),
            rediscovers: has("rediscover"),
            refreshes: has("refresh"),
        }
    }
}

/// Ends the client's process with a fatal error.
pub(super) fn exit(error: ErrorCode, out: &mut Outputs) {
    out.effects.push(Effect::Halt { reason: ExitReason::client(error) });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_cell_has_a_known_error_and_documented_words() {
        let errors: Vec<String> = error_codes().map(error_name).collect();
        for (key @ [.., request, error], words) in CELLS.iter() {
            assert!(*request == "unreachable" || errors.iter().any(|listed| listed == error), "{key:?}");
            let is_documented = |word| include_str!("README.md").contains(&format!("\n| `{word}` |"));
            assert!(words.split('+').all(is_documented), "{key:?}: {words}");
        }
    }
}

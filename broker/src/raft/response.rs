//! A common representation of the responses to all Raft requests.

use super::fetch_messages::{FetchResult, read_fetch_response};
use super::messages::{ResponseHead, read_begin_response, read_end_response, read_vote_response};
use super::snapshot_messages::{SnapshotChunk, read_snapshot_response};
use crate::wire::Response;

/// A parsed response from a Raft peer.
pub enum RaftResponse {
    /// A Vote response, and whether the vote was granted.
    Vote(ResponseHead, bool),
    /// A BeginQuorumEpoch or EndQuorumEpoch response.
    QuorumEpoch(ResponseHead),
    /// A Fetch response.
    Fetch(FetchResult),
    /// A FetchSnapshot response.
    FetchSnapshot(ResponseHead, SnapshotChunk),
}

impl RaftResponse {
    /// Parses a response. Returns `None` if it is malformed or not a Raft response.
    pub fn read(response: &Response) -> Option<RaftResponse> {
        match response {
            Response::Vote(vote) => {
                read_vote_response(vote).map(|(head, granted)| RaftResponse::Vote(head, granted))
            }
            Response::BeginQuorumEpoch(begin) => read_begin_response(begin).map(RaftResponse::QuorumEpoch),
            Response::EndQuorumEpoch(end) => read_end_response(end).map(RaftResponse::QuorumEpoch),
            Response::Fetch(fetch) => read_fetch_response(fetch).map(RaftResponse::Fetch),
            Response::FetchSnapshot(chunk) => {
                read_snapshot_response(chunk).map(|(head, chunk)| RaftResponse::FetchSnapshot(head, chunk))
            }
            _ => None,
        }
    }

    /// Returns the response's error, and the epoch and leader known to the peer.
    pub fn head(&self) -> ResponseHead {
        match self {
            RaftResponse::Vote(head, _)
            | RaftResponse::QuorumEpoch(head)
            | RaftResponse::FetchSnapshot(head, _) => *head,
            RaftResponse::Fetch(fetched) => fetched.head,
        }
    }
}

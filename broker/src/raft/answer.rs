//! A common representation of the responses to all Raft requests.

use super::fetch_messages::{Fetched, read_fetch_response};
use super::messages::{ResponseHead, read_begin_response, read_end_response, read_vote_response};
use super::snapshot_messages::{SnapshotPart, read_snapshot_response};
use crate::wire::Response;

/// A parsed response from a Raft peer.
pub enum Answer {
    /// A Vote response, and whether the vote was granted.
    Vote(ResponseHead, bool),
    /// A BeginQuorumEpoch or EndQuorumEpoch response.
    Noted(ResponseHead),
    /// A Fetch response.
    Fetched(Fetched),
    /// A FetchSnapshot response.
    Part(ResponseHead, SnapshotPart),
}

impl Answer {
    /// Parses a response. Returns `None` if it is malformed or not a Raft response.
    pub fn read(response: &Response) -> Option<Answer> {
        match response {
            Response::Vote(vote) => {
                read_vote_response(vote).map(|(head, granted)| Answer::Vote(head, granted))
            }
            Response::BeginQuorumEpoch(begin) => read_begin_response(begin).map(Answer::Noted),
            Response::EndQuorumEpoch(end) => read_end_response(end).map(Answer::Noted),
            Response::Fetch(fetch) => read_fetch_response(fetch).map(Answer::Fetched),
            Response::FetchSnapshot(part) => {
                read_snapshot_response(part).map(|(head, part)| Answer::Part(head, part))
            }
            _ => None,
        }
    }

    /// Returns the response's error, and the epoch and leader known to the peer.
    pub fn head(&self) -> ResponseHead {
        match self {
            Answer::Vote(head, _) | Answer::Noted(head) | Answer::Part(head, _) => *head,
            Answer::Fetched(fetched) => fetched.head,
        }
    }
}

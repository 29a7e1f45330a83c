//! What a peer has answered, whatever it was asked.

use super::fetch_messages::{Fetched, read_fetch_response};
use super::messages::{AnswerHead, read_begin_response, read_end_response, read_vote_response};
use super::snapshot_messages::{SnapshotPart, read_snapshot_response};
use crate::wire::Response;

/// An answer that could be read.
pub enum Answer {
    /// To Vote: was it granted?
    Vote(AnswerHead, bool),
    /// To BeginQuorumEpoch or EndQuorumEpoch.
    Noted(AnswerHead),
    /// To Fetch.
    Fetched(Fetched),
    /// To FetchSnapshot.
    Part(AnswerHead, SnapshotPart),
}

impl Answer {
    /// `None`: it is malformed, or none of the quorum's.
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

    /// The error, and the epoch and leader that the peer knows.
    pub fn head(&self) -> AnswerHead {
        match self {
            Answer::Vote(head, _) | Answer::Noted(head) | Answer::Part(head, _) => *head,
            Answer::Fetched(fetched) => fetched.head,
        }
    }
}

//! The versions of OffsetCommit, OffsetFetch and TxnOffsetCommit that name topics by id (KIP-848, KIP-1319).
//! Their structs have no field for the id, so `name` holds it as text.

use super::messages::TopicName;
use super::newer::newer_version;
use super::{ApiKey, Request, Response, StrBytes};
use crate::ids::TopicId;

/// Returns whether, in this version of an API, the `name` of each topic holds a topic id.
pub fn has_topic_ids(api_key: ApiKey, version: i16) -> bool {
    matches!(api_key, ApiKey::OffsetCommit | ApiKey::OffsetFetch | ApiKey::TxnOffsetCommit)
        && newer_version(api_key).is_some_and(|newer| version >= newer.version)
}

/// Returns the topic id that a `name` field holds.
pub fn topic_id_of(name: &str) -> Option<TopicId> {
    TopicId::try_parse(name).ok()
}

/// Returns the `name` field that holds a topic id.
pub fn topic_id_field(id: TopicId) -> TopicName {
    TopicName(StrBytes::from_string(id.to_string()))
}

/// A function that maps the `name` of a topic to another one, or to `None` to remove the topic.
type Rename<'a> = &'a mut dyn FnMut(&TopicName) -> Option<TopicName>;

macro_rules! rename {
    ($topics:expr, $rename:ident) => {
        $topics.retain_mut(|topic| $rename(&topic.name).map(|name| topic.name = name).is_some())
    };
}

/// Renames or removes each topic of a request of the three APIs. Other requests are left as they are.
pub fn rename_request_topics(request: &mut Request, rename: Rename<'_>) {
    match request {
        Request::OffsetCommit(body) => rename!(body.topics, rename),
        Request::TxnOffsetCommit(body) => rename!(body.topics, rename),
        Request::OffsetFetch(body) => {
            for all in body.groups.iter_mut().flat_map(|group| &mut group.topics) {
                rename!(all, rename);
            }
        }
        _ => {}
    }
}

/// Renames or removes each topic of a response of the three APIs. Other responses are left as they are.
pub fn rename_response_topics(response: &mut Response, rename: Rename<'_>) {
    match response {
        Response::OffsetCommit(body) => rename!(body.topics, rename),
        Response::TxnOffsetCommit(body) => rename!(body.topics, rename),
        Response::OffsetFetch(body) => {
            for group in &mut body.groups {
                rename!(group.topics, rename);
            }
        }
        _ => {}
    }
}

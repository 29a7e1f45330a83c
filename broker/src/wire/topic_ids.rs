//! The versions of OffsetCommit, OffsetFetch and TxnOffsetCommit that name topics by id (KIP-848, KIP-1319).

use super::messages::TopicName;
use super::{ApiKey, Request, Response};
use crate::ids::TopicId;

/// Returns whether this version of one of the three APIs has topic ids in place of names.
pub fn has_topic_ids(api_key: ApiKey, version: i16) -> bool {
    match api_key {
        ApiKey::OffsetCommit | ApiKey::OffsetFetch => version >= 10,
        ApiKey::TxnOffsetCommit => version >= 6,
        _ => false,
    }
}

/// A function that may set the name or the id of a topic, and returns `false` to remove the topic.
type Resolve<'a> = &'a mut dyn FnMut(&mut TopicName, &mut TopicId) -> bool;

macro_rules! resolve {
    ($topics:expr, $resolve:ident) => {
        $topics.retain_mut(|topic| $resolve(&mut topic.name, &mut topic.topic_id))
    };
}

/// Resolves or removes each topic of a request of the three APIs. Other requests are left as they are.
pub fn resolve_request_topics(request: &mut Request, resolve: Resolve<'_>) {
    match request {
        Request::OffsetCommit(body) => resolve!(body.topics, resolve),
        Request::TxnOffsetCommit(body) => resolve!(body.topics, resolve),
        Request::OffsetFetch(body) => {
            for all in body.groups.iter_mut().flat_map(|group| &mut group.topics) {
                resolve!(all, resolve);
            }
        }
        _ => {}
    }
}

/// Resolves or removes each topic of a response of the three APIs. Other responses are left as they are.
pub fn resolve_response_topics(response: &mut Response, resolve: Resolve<'_>) {
    match response {
        Response::OffsetCommit(body) => resolve!(body.topics, resolve),
        Response::TxnOffsetCommit(body) => resolve!(body.topics, resolve),
        Response::OffsetFetch(body) => {
            for group in &mut body.groups {
                resolve!(group.topics, resolve);
            }
        }
        _ => {}
    }
}

//! The steps between a connection and the handlers: authentication, authorization, and the translation of the
//! topic ids in offset requests. Handlers see only what the client may access, with topics by name.

use super::api::{self, text};
use super::broker_role::BrokerRole;
use super::node::Node;
use crate::config::NodeConfig;
use crate::ids::TopicId;
use crate::metadata::MetadataImage;
use crate::rpc::{Outbox, Outgoing, ReplyTo};
use crate::security::acl::ResourceKind;
use crate::security::{
    Access, Authentication, Denied, Resource, SaslContext, add_refusal, permissions, refusal, take_denied,
};
use crate::time::Instant;
use crate::wire::messages::{MetadataRequest, TopicName};
use crate::wire::{self, ApiKey, ErrorCode, Request, Response};

/// The session epoch of a Fetch request without a fetch session (KIP-227).
const SESSIONLESS_EPOCH: i32 = -1;

/// What must be done to the response of the request in progress on a connection.
#[derive(Debug, Default)]
pub(super) struct Amendment {
    /// The client's access, or `None` if it is not restricted.
    pub access: Option<Access>,
    /// The responses for the parts that were removed from the request.
    refusals: Vec<Response>,
    /// The names that have replaced topic ids in the request.
    topic_ids: Vec<(TopicName, TopicId)>,
}

impl Node {
    /// Returns whether a request may need any of this module's steps.
    fn is_screened(&self, to: ReplyTo) -> bool {
        self.config.security.is_some() || wire::has_topic_ids(to.api_key, to.api_version)
    }

    /// Returns the part of a request that must be handled, or `None` if it has got its response here.
    pub(super) fn screen(&mut self, to: ReplyTo, mut request: Request, now: Instant) -> Option<Request> {
        // `dispatch` closes the connection of a request that is not offered.
        if !self.is_screened(to) || self.component(to).is_none() {
            return Some(request);
        }
        let Some(broker) = &self.broker else { return Some(request) };
        let image = &broker.image;
        let out = &mut self.outbox;
        let mut amendment = Amendment::default();
        if let Some((security, session)) =
            self.config.security.as_deref().zip(self.server.session(to.connection))
        {
            let context = security.sasl.as_ref().map(|config| SaslContext {
                config,
                image,
                now,
                rng: &mut self.nonces,
            });
            match context
                .map_or(Authentication::Pass, |context| session.handle(&request, to.api_version, context))
            {
                Authentication::Pass => {}
                Authentication::Respond(response) => {
                    out.reply(to, response);
                    return None;
                }
                Authentication::Fail(response) => {
                    out.list.extend(response.map(|response| Outgoing::Reply { to, response }));
                    out.list.push(Outgoing::Disconnect { to });
                    return None;
                }
            }
            let authorizer = security.authorizer.as_ref();
            amendment.access =
                authorizer.and_then(|config| Access::of(&session.principal, session.host, config, image));
        }
        if amendment.access.is_none() && !wire::has_topic_ids(to.api_key, to.api_version) {
            return Some(request);
        }
        if !amendment.remove_denied(to, &mut request, image, out) {
            return None;
        }
        amendment.replace_topic_ids(to, &mut request, image);
        self.server.set_amendment(to.connection, amendment);
        Some(request)
    }

    /// Returns the access of the client whose request is in progress, or `None` if it is not restricted.
    pub(super) fn access(&self, to: ReplyTo) -> Option<Access> {
        self.config.security.as_ref().and_then(|_| self.server.amendment(to.connection)?.access.clone())
    }

    /// Completes a handler's response with what [`Node::screen`] has kept for it.
    pub(super) fn amend(&mut self, to: ReplyTo, response: &mut Response) {
        let Some(broker) = &self.broker else { return };
        if !self.is_screened(to) {
            return;
        }
        let Some(amendment) = self.server.take_amendment(to) else { return };
        if let Some(access) = &amendment.access {
            access.restrict(response);
        }
        if wire::has_topic_ids(to.api_key, to.api_version) {
            wire::resolve_response_topics(response, &mut |name, id| {
                let requested =
                    amendment.topic_ids.iter().find(|(topic, _)| topic == name).map(|(_, id)| *id);
                let Some(known) = requested.or_else(|| broker.image.topic_id(name)) else { return false };
                *id = known;
                true
            });
        }
        for refusal in amendment.refusals {
            add_refusal(response, refusal);
        }
    }
}

impl Amendment {
    /// Removes the unknown topic ids and the denied resources from a request. Returns `false` if nothing
    /// remains, in which case the response is in `out`.
    fn remove_denied(
        &mut self,
        to: ReplyTo,
        request: &mut Request,
        image: &MetadataImage,
        out: &mut Outbox,
    ) -> bool {
        if let Some(error) = self.access.as_ref().and_then(|_| end_fetch_session(request)) {
            return self.refuse(to, Denied { request: request.clone(), is_whole: true }, error, image, out);
        }
        let access = self.access.clone();
        for kind in permissions(to.api_key).iter().map(|needed| needed.resource) {
            let is_unknown = |resource: Resource<'_>| matches!(resource, Resource::Topic(id) if image.topic(&id).is_none());
            let is_denied = |resource: Resource<'_>| {
                let name = match resource {
                    Resource::Named(name) => name,
                    Resource::Topic(id) => image.topic(&id).map_or("", |topic| &topic.name),
                };
                access.as_ref().is_some_and(|access| !access.permits(to.api_key, kind, name))
            };
            type Test<'a> = &'a dyn Fn(Resource<'_>) -> bool;
            let tests: [(Test<'_>, _); 2] =
                [(&is_unknown, ErrorCode::UnknownTopicId), (&is_denied, kind.denied())];
            for (test, error) in tests {
                let Some(denied) = take_denied(request, to.api_version, kind, test) else { continue };
                if !self.refuse(to, denied, error, image, out) {
                    return false;
                }
                // Partitions are added to a transaction together or not at all.
                if to.api_key == ApiKey::AddPartitionsToTxn {
                    let rest = Denied { request: request.clone(), is_whole: true };
                    return self.refuse(to, rest, ErrorCode::OperationNotAttempted, image, out);
                }
            }
        }
        true
    }

    /// Refuses a part of a request. If it is the last one, responds and returns `false`.
    fn refuse(
        &mut self,
        to: ReplyTo,
        denied: Denied,
        error: ErrorCode,
        image: &MetadataImage,
        out: &mut Outbox,
    ) -> bool {
        match refusal(&denied.request, to.api_version, error) {
            // As in Kafka, a producer with acks=0 learns of an error by losing its connection.
            None => out.list.push(Outgoing::Disconnect { to }),
            Some(mut response) => {
                if let (Response::DeleteTopics(refusal), Some(access)) = (&mut response, &self.access) {
                    access.explain_undeleted(refusal, image);
                }
                if denied.is_whole {
                    for earlier in self.refusals.drain(..) {
                        add_refusal(&mut response, earlier);
                    }
                    out.reply(to, response);
                } else {
                    self.refusals.push(response);
                }
            }
        }
        !denied.is_whole
    }

    fn replace_topic_ids(&mut self, to: ReplyTo, request: &mut Request, image: &MetadataImage) {
        if wire::has_topic_ids(to.api_key, to.api_version) {
            wire::resolve_request_topics(request, &mut |name, id| {
                let Some(topic) = image.topic(id) else { return false };
                *name = TopicName(text(&topic.name));
                self.topic_ids.push((name.clone(), topic.id));
                true
            });
        }
    }
}

/// Makes a full Fetch request sessionless, and returns the error for an incremental one.
///
/// Differs from Kafka: a client to which ACLs apply gets no fetch session, as if the cache were full. Each of
/// its requests then names all its topics, so that they can be authorized.
fn end_fetch_session(request: &mut Request) -> Option<ErrorCode> {
    let Request::Fetch(fetch) = request else { return None };
    if !matches!(fetch.session_epoch, SESSIONLESS_EPOCH | 0) {
        return Some(ErrorCode::FetchSessionIdNotFound);
    }
    fetch.session_id = 0;
    fetch.session_epoch = SESSIONLESS_EPOCH;
    None
}

impl BrokerRole {
    /// Handles the Metadata request of a client to which ACLs apply.
    pub(super) fn restricted_metadata(
        &mut self,
        to: ReplyTo,
        request: &MetadataRequest,
        access: &Access,
        config: &NodeConfig,
        out: &mut Outbox,
    ) {
        let may_create = |name: &TopicName| {
            [ApiKey::Metadata, ApiKey::CreateTopics]
                .into_iter()
                .all(|api| access.permits(api, ResourceKind::Topic, name))
        };
        let mut creatable = request.clone();
        if let Some(topics) = &mut creatable.topics {
            topics.retain(|topic| !topic.topic_id.is_nil() || topic.name.as_ref().is_some_and(may_create));
        }
        self.topics.create_missing(&creatable, &self.image, &config.broker, out);
        let mut response =
            api::metadata(request, to.api_version, &config.cluster_id, &self.image, config.timing);
        let creates = request.allow_auto_topic_creation && config.broker.auto_create_topics;
        access.restrict_metadata(request, creates, &mut response);
        out.reply(to, response);
    }
}

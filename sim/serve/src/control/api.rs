//! The operations of the control port. Each runs between two steps of the cluster, on its thread.

use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::routing::{get, post};
use broker::ids::TopicPartition;
use engine::host::ExternalInput;
use engine::world::Control;
use plan::history::ExternalEvent;
use reports::Report;
use reports::json::Document;
use reports::render::{self, Style};
use run::{FaultResult, RunOutcome, Session};
use scenarios::Parsed;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use super::sent::SentRequest;
use super::state;
use crate::http::{Reply, Text};

/// The description of the API.
const OPENAPI: &str = include_str!("openapi.json");
/// How long a request waits for an admin operation, a rolling restart or a migration to complete.
const FAULT_TIMEOUT: Duration = Duration::from_secs(60);
/// The default timeout of a wait, and the longest one, in milliseconds.
const WAIT_MS: (u64, u64) = (30_000, 86_400_000);
/// The width of diagnostics, in columns.
const WIDTH: usize = 100;

/// A function that builds the report of an outcome.
pub type Reporter = Box<dyn Fn(&RunOutcome) -> Report + Send + Sync>;

/// The channel on which the cluster's thread sends the result of a call.
type Responder<T> = UnboundedSender<T>;

/// The state of the control port.
pub struct Api {
    arrivals: Sender<ExternalInput>,
    reporter: Reporter,
    /// The scenario as it was served.
    original: Parsed,
    /// The scenario with the faults that were added since the last reset.
    scenario: Mutex<Parsed>,
    /// `bootstrap.servers`.
    servers: Vec<String>,
    is_persistent: bool,
    /// The request that waits for a new cluster.
    pending_reset: Mutex<Option<Responder<()>>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HealRequest {
    faults: Option<Vec<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WaitRequest {
    condition: String,
    timeout_ms: Option<u64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ProcessedRequest {
    group: String,
    records: Vec<ProcessedRecord>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ProcessedRecord {
    topic: String,
    partition: i32,
    offset: u64,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn ok(body: &serde_json::Value) -> Reply {
    Reply::json(StatusCode::OK, body)
}

fn json(body: String) -> Reply {
    Reply::text("application/json", body)
}

fn invalid(report: &scenarios::Report) -> Reply {
    Reply::error(StatusCode::BAD_REQUEST, report.render_plain(WIDTH))
}

/// Parses a JSON body. An empty one counts as `{}`.
fn parse<T: DeserializeOwned>(body: &str) -> Result<T, Reply> {
    serde_json::from_str(if body.trim().is_empty() { "{}" } else { body }).map_err(|error| {
        Reply::error(
            StatusCode::BAD_REQUEST,
            format!("invalid body: {error}; GET /openapi.json describes it"),
        )
    })
}

impl Api {
    /// Creates the API of a cluster. `is_persistent`: it has a data directory.
    pub fn new(
        scenario: Parsed,
        reporter: Reporter,
        servers: Vec<String>,
        is_persistent: bool,
        arrivals: Sender<ExternalInput>,
    ) -> Api {
        let original = scenario.clone();
        let scenario = Mutex::new(scenario);
        Api {
            arrivals,
            reporter,
            original,
            scenario,
            servers,
            is_persistent,
            pending_reset: Mutex::new(None),
        }
    }

    /// Returns a function to call when the next cluster is ready, if the last one ended for a reset.
    pub fn take_reset(&self) -> Option<impl FnOnce() + use<>> {
        let responder = lock(&self.pending_reset).take()?;
        *lock(&self.scenario) = self.original.clone();
        Some(move || _ = responder.send(()))
    }

    /// Returns the operations by their paths.
    pub(super) fn routes(self: Arc<Self>) -> Router {
        type Shared = State<Arc<Api>>;
        let unknown = async |method: Method, uri: Uri| {
            let message =
                format!("there is no operation {method} {}; GET /openapi.json lists them", uri.path());
            Reply::error(StatusCode::NOT_FOUND, message)
        };
        Router::new()
            .route("/faults", post(async |api: Shared, headers, Text(body)| api.fault(&headers, body).await))
            .route("/heal", post(async |api: Shared, Text(body)| api.heal(parse(&body)?).await))
            .route("/wait", post(async |api: Shared, Text(body)| api.wait(parse(&body)?).await))
            .route("/processed", post(async |api: Shared, Text(body)| api.processed(parse(&body)?).await))
            .route("/sent", post(async |api: Shared, Text(body)| api.sent(parse(&body)?).await))
            .route("/reset", post(async |api: Shared| api.reset().await))
            .route("/state", get(async |api: Shared| api.state().await))
            .route(
                "/verdict",
                get(async |api: Shared| api.report().await.map(|report| ok(&verdict(&report)))),
            )
            .route(
                "/report",
                get(async |api: Shared| api.report().await.map(|report| json(report.to_json()))),
            )
            .route("/page", get(async |api: Shared| api.page().await))
            .route("/openapi.json", get(async || json(OPENAPI.to_owned())))
            .fallback(unknown)
            .method_not_allowed_fallback(unknown)
            .with_state(self)
    }

    async fn fault(self: &Arc<Self>, headers: &HeaderMap, body: String) -> Result<Reply, Reply> {
        let is_toml =
            headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"application/toml"));
        self.inject(if is_toml { "fault.toml" } else { "fault.json" }, body).await
    }

    async fn heal(self: &Arc<Self>, request: HealRequest) -> Result<Reply, Reply> {
        let faults = request.faults.map_or(json!("all"), |ids| json!(ids));
        self.inject("heal.json", json!({ "heal": faults }).to_string()).await
    }

    /// Runs a function on the cluster's thread, and returns the first value that it sends, now or later.
    async fn call<T: Send + 'static>(
        &self,
        function: impl FnOnce(&mut Session, &mut dyn Control, Responder<T>) + Send + 'static,
    ) -> Result<T, Reply> {
        let (responder, mut response) = unbounded_channel();
        let call = ExternalInput::Call(Box::new(|observer, control| {
            function(Session::of(observer), control, responder)
        }));
        let ended = || Reply::error(StatusCode::SERVICE_UNAVAILABLE, "the cluster was reset or has stopped");
        self.arrivals.send(call).map_err(|_| ended())?;
        response.recv().await.ok_or_else(ended)
    }

    /// Adds a fault. Unless it has a trigger, waits until it has been carried out.
    async fn inject(self: &Arc<Self>, name: &'static str, text: String) -> Result<Reply, Reply> {
        let api = self.clone();
        let (done, mut result) = unbounded_channel();
        let added = self.call(move |session, control, responder| {
            _ = responder.send(api.add_fault(name, &text, session, control, done));
        });
        let id = added.await??;
        match tokio::time::timeout(FAULT_TIMEOUT, result.recv()).await {
            Ok(Some(Ok(fired))) => {
                let (description, targets) =
                    fired.map(|fault| (fault.description, fault.targets)).unwrap_or_default();
                Ok(ok(&json!({ "id": id, "done": true, "description": description, "targets": targets })))
            }
            Ok(Some(Err(reason))) => {
                Err(Reply::error(StatusCode::CONFLICT, format!("fault {id} failed: {reason}")))
            }
            Ok(None) | Err(_) => Ok(Reply::json(StatusCode::ACCEPTED, &json!({ "id": id, "done": false }))),
        }
    }

    /// Returns the id of the added fault. `done` gets its result unless it has a trigger.
    fn add_fault(
        &self,
        name: &str,
        text: &str,
        session: &mut Session,
        control: &mut dyn Control,
        done: Responder<FaultResult>,
    ) -> Result<String, Reply> {
        let mut parsed = lock(&self.scenario);
        let (fault, has_trigger) = parsed.parse_fault(name, text).map_err(|report| invalid(&report))?;
        let conflict = |message: String| Reply::error(StatusCode::CONFLICT, message);
        if self.is_persistent && crate::data_dir::needs_contents(&fault.action) {
            return Err(conflict(
                "with --data-dir, power losses and disk damage must be in the scenario file".into(),
            ));
        }
        session.add_fault(&fault, control).map_err(|error| conflict(error.to_string()))?;
        if !has_trigger {
            session.await_last_fault(move |result| _ = done.send(result));
        }
        let id = fault.id.clone();
        parsed.scenario.faults.push(fault);
        Ok(id)
    }

    async fn wait(&self, request: WaitRequest) -> Result<Reply, Reply> {
        let condition =
            lock(&self.scenario).parse_condition(&request.condition).map_err(|report| invalid(&report))?;
        let mut has_event = false;
        condition.visit_events(&mut |_| has_event = true);
        if has_event {
            let message = "an event may pass before the wait begins: add a fault with `on` or `when` instead";
            return Err(Reply::error(StatusCode::BAD_REQUEST, message));
        }
        let timeout = Duration::from_millis(request.timeout_ms.unwrap_or(WAIT_MS.0).min(WAIT_MS.1));
        let held = self.call(move |session, control, responder| {
            session.await_condition(condition, timeout, control, move |holds| _ = responder.send(holds));
        });
        if held.await? {
            Ok(ok(&json!({})))
        } else {
            Err(Reply::error(
                StatusCode::CONFLICT,
                format!("`{}` did not hold within {} ms", request.condition, timeout.as_millis()),
            ))
        }
    }

    async fn processed(&self, request: ProcessedRequest) -> Result<Reply, Reply> {
        let group: Arc<str> = request.group.into();
        let records: Vec<_> = request
            .records
            .into_iter()
            .map(|record| {
                (
                    TopicPartition::new(record.topic, record.partition),
                    record.offset.min(i64::MAX as u64 - 1) as i64,
                )
            })
            .collect();
        let unknown = self.call(move |session, control, responder| {
            let unknown = records.iter().map(|(name, _)| name).find(|name| !session.has_had_partition(name));
            if responder.send(unknown.cloned()).is_ok() && unknown.is_none() {
                for (partition, offset) in records {
                    session.report(
                        ExternalEvent::Processed { group: group.clone(), partition, offset },
                        control.now(),
                    );
                }
            }
        });
        match unknown.await? {
            None => Ok(ok(&json!({}))),
            Some(partition) => {
                Err(Reply::error(StatusCode::CONFLICT, format!("there is no partition {partition}")))
            }
        }
    }

    async fn sent(&self, request: SentRequest) -> Result<Reply, Reply> {
        let sends = request.sends().map_err(|message| Reply::error(StatusCode::BAD_REQUEST, message))?;
        let recorded = self.call(move |session, control, responder| {
            for send in sends {
                session.report(ExternalEvent::SendReported(Arc::new(send)), control.now());
            }
            _ = responder.send(());
        });
        recorded.await.map(|()| ok(&json!({})))
    }

    async fn reset(self: &Arc<Self>) -> Result<Reply, Reply> {
        if self.is_persistent {
            let message = "a reset would not empty the data directory: serve without --data-dir";
            return Err(Reply::error(StatusCode::CONFLICT, message));
        }
        let api = self.clone();
        let ready = self.call(move |session, control, responder| {
            if session.plan().served.is_some() {
                *lock(&api.pending_reset) = Some(responder);
                control.end_run();
            }
        });
        let refused =
            |_| Reply::error(StatusCode::CONFLICT, "only a running cluster of `kafkasim serve` can be reset");
        ready.await.map(|()| ok(&json!({}))).map_err(refused)
    }

    async fn state(&self) -> Result<Reply, Reply> {
        let servers = self.servers.join(",");
        let state = self.call(move |session, _, responder| _ = responder.send(state::of(session, &servers)));
        Ok(ok(&state.await?))
    }

    async fn outcome(&self) -> Result<RunOutcome, Reply> {
        self.call(|session, control, responder| _ = responder.send(session.outcome_so_far(control.now())))
            .await
    }

    async fn report(&self) -> Result<Report, Reply> {
        let outcome = self.outcome().await?;
        Ok((self.reporter)(&outcome))
    }

    async fn page(&self) -> Result<Reply, Reply> {
        let outcome = self.outcome().await?;
        let recording = simulator::page::recording(&outcome).expect("an outcome so far has a trace");
        let page = reports::page::run(&(self.reporter)(&outcome), &recording, &self.original.scenario.about);
        Ok(Reply::text("text/html; charset=utf-8", page))
    }
}

fn verdict(report: &Report) -> serde_json::Value {
    let (verdict, reason) = render::verdict_line(report);
    let text = render::run(report, &Style::default());
    json!({ "verdict": verdict, "reason": reason, "exit_code": report.exit_code, "text": text })
}

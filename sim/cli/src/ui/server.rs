//! The routes of the page, and which requests are admitted.
//!
//! | request | body | response |
//! |---|---|---|
//! | `GET /` | | the page |
//! | `POST /edit` | `text`, `actions` | `text` |
//! | `POST /run` | `document`, `last_valid` | lines of JSON; closing the connection cancels the run |
//! | `POST /import` | a list of `name` and `text` | `document`, `remarks` |
//! | `POST /save` | `text`, and `previous`, which the file is expected to hold | nothing |

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use axum::Router;
use axum::body::{Body, Bytes, HttpBody};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_TYPE, ORIGIN, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS,
};
use axum::middleware::{map_request, map_response};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use hyper::body::Frame;
use rand::Rng;
use rand::rngs::OsRng;
use scenarios::catalogue::{Effect, Section};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use serve::http::{self, Reply, Text, Token};
use simulator::language::LANGUAGE;
use tokio::runtime::Runtime;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::{Action, Example, Source, action, documents, run};

const SCRIPTS: [&str; 5] = [
    include_str!("start.js"),
    include_str!("panel.js"),
    include_str!("results.js"),
    include_str!("inject.js"),
    include_str!("app.js"),
];

/// What the page starts with.
#[derive(Default)]
pub struct Start {
    /// The scenarios of the start screen.
    pub examples: Vec<Example>,
    /// The scenario that the user has named.
    pub source: Option<Source>,
    /// The first edit of that scenario.
    pub actions: Vec<Action>,
}

/// A running server.
pub struct Server {
    /// The address of the page, with the token.
    pub url: String,
    runtime: Runtime,
}

impl Server {
    /// Listens on a loopback port; 0 selects a free one.
    ///
    /// # Errors
    ///
    /// Fails if the port is taken.
    pub fn start(port: u16, start: Start) -> io::Result<Server> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
        let secret = format!("{:032x}", OsRng.r#gen::<u128>());
        let url = format!("http://{}/?token={secret}", listener.local_addr()?);
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        http::serve(listener, &runtime, routes(start, Token::new(&secret)))?;
        Ok(Server { url, runtime })
    }

    /// Serves until the process ends.
    pub fn wait(self) -> ! {
        self.runtime.block_on(std::future::pending())
    }
}

fn routes(start: Start, token: Token) -> Router {
    // The URL has the token, so it must reach neither a cache nor another site.
    let headers = [
        (CACHE_CONTROL, "no-store"),
        (REFERRER_POLICY, "same-origin"),
        (X_FRAME_OPTIONS, "DENY"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    Router::new()
        .route("/", get(page))
        .route("/edit", post(edit))
        .route("/run", post(run))
        .route("/import", post(import))
        .route("/save", post(save))
        .with_state(Arc::new(start))
        .layer(map_request(move |request| async move { admit(&request, token).map(|()| request) }))
        .layer(map_response(move |response: Response| std::future::ready((headers.clone(), response))))
}

/// Admits only requests to a loopback host, from no other origin, with the token.
fn admit(request: &Request, token: Token) -> Result<(), Reply> {
    let own_origin = format!("http://{}", http::loopback_host(request.headers())?);
    if request.headers().get(ORIGIN).is_some_and(|origin| *origin != own_origin) {
        return Err(Reply::error(StatusCode::FORBIDDEN, "requests from other web pages are refused"));
    }
    let query = request.uri().query().unwrap_or_default();
    if !token.matches(query.split('&').find_map(|pair| pair.strip_prefix("token="))) {
        let message = "expected the token of this server; open the whole URL that `kafkasim ui` has printed";
        return Err(Reply::error(StatusCode::UNAUTHORIZED, message));
    }
    Ok(())
}

fn parse<T: DeserializeOwned>(Text(body): Text) -> Result<T, Reply> {
    serde_json::from_str(&body)
        .map_err(|error| Reply::error(StatusCode::BAD_REQUEST, format!("invalid body: {error}")))
}

fn refused(message: String) -> Reply {
    Reply::error(StatusCode::UNPROCESSABLE_ENTITY, message)
}

async fn page(start: State<Arc<Start>>) -> Result<Reply, Reply> {
    let mut configs = BTreeMap::new();
    for section in super::form::SECTIONS {
        let modelled = LANGUAGE.configs.of(section).iter().filter(|spec| spec.effect == Effect::Modelled);
        configs.insert(
            Section::name(section),
            modelled.map(|spec| [spec.name, spec.default]).collect::<Vec<_>>(),
        );
    }
    let data = json!({
        "examples": start.examples,
        "document": start.source.as_ref().map(Source::read).transpose().map_err(refused)?,
        "is_file": matches!(start.source, Some(Source::File(_))),
        "actions": start.actions,
        "configs": configs,
    });
    let scripts = [&reports::page::RUN_SCRIPTS[..], &SCRIPTS].concat();
    let page = reports::page::served("kafkasim", &data, &scripts, include_str!("ui.css"));
    Ok(Reply::text("text/html; charset=utf-8", page))
}

async fn edit(body: Text) -> Result<Reply, Reply> {
    #[derive(Deserialize)]
    struct Edit {
        text: String,
        actions: Vec<Action>,
    }
    let Edit { text, actions } = parse(body)?;
    Ok(Reply::json(StatusCode::OK, &json!({ "text": action::apply(&text, &actions).map_err(refused)? })))
}

async fn import(body: Text) -> Result<Reply, Reply> {
    let (document, remarks) = documents::import(parse(body)?).map_err(refused)?;
    Ok(Reply::json(StatusCode::OK, &json!({ "document": document, "remarks": remarks })))
}

async fn save(start: State<Arc<Start>>, body: Text) -> Result<Reply, Reply> {
    #[derive(Deserialize)]
    struct Save {
        previous: String,
        text: String,
    }
    let Save { previous, text } = parse(body)?;
    let Some(Source::File(path)) = &start.source else {
        return Err(refused(
            "no file was named on the command line; download the scenario instead".to_owned(),
        ));
    };
    documents::save(path, &previous, &text).map_err(|message| Reply::error(StatusCode::CONFLICT, message))?;
    Ok(Reply::json(StatusCode::OK, &json!({})))
}

async fn run(body: Text) -> Result<impl IntoResponse, Reply> {
    let request: run::Request = parse(body)?;
    let (sender, receiver) = unbounded_channel();
    let cancelled = Arc::new(AtomicBool::new(false));
    let lines = Lines { receiver, cancelled: cancelled.clone() };
    std::thread::spawn(move || {
        run::run(&request, &cancelled, &|event| {
            _ = sender.send(serde_json::to_string(&event).expect("every map has text as its keys") + "\n");
        });
    });
    Ok(([(CONTENT_TYPE, "application/x-ndjson")], Body::new(lines)))
}

/// The body of a run's response. It is dropped when the client disconnects, which cancels the run.
struct Lines {
    receiver: UnboundedReceiver<String>,
    cancelled: Arc<AtomicBool>,
}

impl HttpBody for Lines {
    type Data = Bytes;
    type Error = std::convert::Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        self.receiver.poll_recv(context).map(|line| Some(Ok(Frame::data(line?.into()))))
    }
}

impl Drop for Lines {
    fn drop(&mut self) {
        self.cancelled.store(true, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpStream;

    use super::*;

    #[test]
    fn only_requests_with_the_token_and_from_no_other_site_are_admitted() {
        let server = Server::start(0, Start::default()).unwrap();
        let (address, query) = server.url.trim_start_matches("http://").split_once('/').unwrap();
        assert!(address.starts_with("127.0.0.1:"));
        let host = format!("Host: {address}");
        for (request, headers, status) in [
            (format!("GET /{query}"), host.clone(), "200"),
            (format!("GET /{query}"), format!("{host}\r\nOrigin: http://{address}"), "200"),
            ("GET /".to_owned(), host.clone(), "401"),
            ("POST /save?token=0".to_owned(), host.clone(), "401"),
            (format!("GET /{query}"), "Host: example.com".to_owned(), "403"),
            (format!("POST /run{query}"), format!("{host}\r\nOrigin: http://127.0.0.1:1"), "403"),
            (format!("GET /Cargo.toml{query}"), host.clone(), "404"),
        ] {
            let mut stream = TcpStream::connect(address).unwrap();
            let mut response = String::new();
            write!(stream, "{request} HTTP/1.1\r\n{headers}\r\nConnection: close\r\n\r\n").unwrap();
            stream.read_to_string(&mut response).unwrap();
            assert_eq!(response.split(' ').nth(1), Some(status), "{request} {headers}");
        }
    }
}

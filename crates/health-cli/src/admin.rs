//! Sends an operator's command to the admin service of a node.

mod table;

use std::path::PathBuf;
use std::time::Duration;

use http::{Method, StatusCode, Uri};
use serde_json::{Map, Value};

use crate::http_client::{BoxError, Client, ClientOptions};
use crate::target::ProbeTarget;

/// Longer than the service lets a command run.
const TIMEOUT: Duration = Duration::from_secs(300);

/// The options of the operators' commands.
#[derive(Default, PartialEq)]
pub(crate) struct AdminOptions {
    pub(crate) json: bool,
    /// The other options, by the names of their arguments in the request.
    arguments: Map<String, Value>,
}

impl AdminOptions {
    pub(crate) fn set(&mut self, name: &str, value: impl Into<Value>) {
        self.arguments.insert(name.to_owned(), value.into());
    }

    fn allow_only(&self, names: &[&str]) -> Result<(), String> {
        match self
            .arguments
            .keys()
            .find(|name| !names.contains(&name.as_str()))
        {
            Some(name) => Err(format!(
                "this command has no option --{}",
                name.trim_end_matches("_ms")
            )),
            None => Ok(()),
        }
    }
}

#[derive(Debug)]
pub(crate) struct AdminRequest {
    client: Client,
    url: Uri,
    socket: Option<PathBuf>,
    arguments: Value,
    json: bool,
}

impl AdminRequest {
    pub(crate) fn new(
        command: &str,
        operands: &[String],
        mut options: AdminOptions,
        client: &ClientOptions,
    ) -> Result<Self, BoxError> {
        let operands: Vec<_> = operands.iter().map(String::as_str).collect();
        options.allow_only(match (command, &operands[..]) {
            ("maintenance", ["off", ..]) => &["member", "reason", "force"],
            ("maintenance", _) => &["member", "reason", "force", "for_ms"],
            ("config", ["set", ..]) => &["expected", "watch_ms", "threshold"],
            ("audit", ["verify", ..]) => &["head"],
            _ => &[],
        })?;
        let (name, target) = match (command, &operands[..]) {
            ("members" | "step-down", [url]) => (command.to_owned(), url),
            ("maintenance", [state @ ("on" | "off"), url]) => {
                options.set("on", *state == "on");
                (command.to_owned(), url)
            }
            ("retire-follower", [url, name]) => {
                options.set("follower", *name);
                (command.to_owned(), url)
            }
            ("audit", [verb @ ("show" | "verify"), url]) => (format!("audit-{verb}"), url),
            ("config", [verb, url, name, rest @ ..]) => {
                options.set("name", *name);
                match (*verb, rest) {
                    ("get" | "history", []) => {}
                    ("set", [file]) => {
                        let document = std::fs::read_to_string(file);
                        options.set(
                            "document",
                            document.map_err(|error| format!("{file}: {error}"))?,
                        );
                    }
                    ("rollback", [version]) => {
                        let version = version.parse::<u64>();
                        options.set("version", version.map_err(|_| "VERSION must be a number")?);
                    }
                    _ => return Err("wrong operands for config".into()),
                }
                (format!("config-{verb}"), url)
            }
            _ => return Err(format!("wrong operands for {command}").into()),
        };
        let ProbeTarget::Http { url, socket } = target.parse()? else {
            return Err("the admin service needs http://, https:// or unix:".into());
        };
        let is_private = socket.is_some()
            || url.scheme_str() == Some("https")
            || url.host().is_some_and(is_loopback);
        if !is_private && !client.insecure {
            return Err(
                "http:// would send the token unencrypted; use https://, or --insecure".into(),
            );
        }
        let mut url = url.into_parts();
        url.path_and_query = Some(format!("/commands/{name}").try_into()?);
        Ok(Self {
            client: client.build(TIMEOUT)?,
            url: url.try_into()?,
            socket,
            arguments: options.arguments.into(),
            json: options.json,
        })
    }

    /// Returns the output, or the reason for the failure. Never retries, because the command may have run.
    pub(crate) async fn send(&self) -> Result<String, String> {
        let response = self.client.send(
            Method::POST,
            &self.url,
            self.socket.as_deref(),
            self.arguments.to_string(),
        );
        let response = response.await.map_err(|error| error.to_string())?;
        match (
            response.status,
            serde_json::from_slice::<Value>(&response.body),
        ) {
            (StatusCode::OK, Ok(result)) if self.json => Ok(format!("{result:#}\n")),
            (StatusCode::OK, Ok(result)) => Ok(table::render(&result)),
            (StatusCode::UNAUTHORIZED, _) => {
                Err("the token is missing or wrong; check --token-file".to_owned())
            }
            (status, body) => Err(match body.unwrap_or_default().get("error") {
                Some(Value::String(reason)) if status != StatusCode::METHOD_NOT_ALLOWED => {
                    reason.clone()
                }
                _ => {
                    format!("unexpected response ({status}); give the address of the admin service")
                }
            }),
        }
    }
}

fn is_loopback(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

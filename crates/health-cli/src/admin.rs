//! Sends an operator's command to the admin service of a node.

mod result;
mod table;

use std::time::Duration;

use health_core::integration::heads::Heads;
use reqwest::header::{CONTENT_TYPE, HeaderValue};
use reqwest::{Method, Request, StatusCode};
use serde_json::{Map, Value, json};
use tokio::time::sleep;

use crate::clock;
use crate::files::read_text;
use crate::http_client::{BoxError, Client, ClientOptions};
use crate::output::print_error;
use crate::report::{self, whole_body};
use crate::target::{ProbeTarget, Transport};
use result::CommandResult;

/// Longer than the service lets a command run.
const TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The options of the operators' commands.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct AdminOptions {
    pub(crate) json: bool,
    /// The other options, by the names of their arguments in the request.
    arguments: Map<String, Value>,
}

impl AdminOptions {
    pub(crate) fn set(&mut self, name: &str, value: impl Into<Value>) {
        self.arguments.insert(name.to_owned(), value.into());
    }

    /// Adds `heads` to those of the earlier options.
    pub(crate) fn add_heads(&mut self, heads: &str) -> Result<(), String> {
        heads.parse::<Heads>()?;
        let earlier = self.arguments.get("head").and_then(Value::as_str);
        let all = earlier.map_or_else(|| heads.to_owned(), |earlier| format!("{earlier} {heads}"));
        self.set("head", all);
        Ok(())
    }

    fn allow_only(&self, names: &[&str]) -> Result<(), String> {
        for name in self.arguments.keys() {
            if !names.contains(&name.as_str()) {
                let option = name.trim_end_matches("_ms");
                return Err(format!("this command has no option --{option}"));
            }
        }
        Ok(())
    }
}

#[derive(Debug)]
pub(crate) struct AdminRequest {
    client: Client,
    target: ProbeTarget,
    /// The name of the command.
    name: String,
    options: AdminOptions,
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
            ("audit", [verb @ ("show" | "verify"), url]) => (format!("audit-{verb}"), url),
            ("config", [verb, url, name, rest @ ..]) => {
                options.set("name", *name);
                match (*verb, rest) {
                    ("get" | "history", []) => {}
                    ("set", [file]) => {
                        options.set("document", read_text("the document", file.as_ref())?);
                    }
                    ("rollback", [version]) => {
                        let version = version.parse::<u64>();
                        options.set("version", version.map_err(|_| "VERSION must be a number")?);
                    }
                    _ => return Err("wrong arguments for config".into()),
                }
                (format!("config-{verb}"), url)
            }
            _ => return Err(format!("wrong arguments for {command}").into()),
        };

        let mut target: ProbeTarget = target.parse()?;
        if target.transport == Transport::Grpc {
            return Err("the admin service needs http://, https:// or unix:".into());
        }

        let url = &mut target.url;
        // The host of a Unix socket is `localhost`.
        let is_private = url.scheme() == "https" || url.host_str().is_some_and(is_loopback);
        if !is_private && !client.insecure {
            return Err(
                "http:// would send the token unencrypted; use https://, or --insecure".into(),
            );
        }
        url.set_query(None);

        Ok(Self {
            client: client.build(TIMEOUT)?,
            target,
            name,
            options,
        })
    }

    /// Returns the output, or the reason for the failure. Never retries, because the command may
    /// have run.
    pub(crate) async fn send(self) -> Result<String, String> {
        let arguments = &self.options.arguments;
        let json = self.call(&self.name, arguments.clone().into()).await?;
        let mut result = CommandResult::parse(&json)
            .ok_or("the response (200 OK) is not that of an admin service")?;
        if let Some(watch_ms) = arguments.get("watch_ms").and_then(Value::as_u64)
            && let CommandResult::Row(row) = &mut result
            && let Some(version) = report::field(row, "version")
        {
            self.wait_for_verdict(version, Duration::from_millis(watch_ms))
                .await?;
            row.extend(report::object(r#"{"verdict": "passed"}"#).unwrap_or_default());
        }

        Ok(if self.options.json {
            result.to_json() + "\n"
        } else {
            table::render(&result)
        })
    }

    /// Polls until `version` has passed its watch. Retries after an error, because the version may
    /// crash the member.
    async fn wait_for_verdict(&self, version: u64, watch: Duration) -> Result<(), String> {
        let arguments = json!({"name": self.options.arguments.get("name"), "version": version});
        let deadline = clock::now() + watch + TIMEOUT;
        print_error(&format!(
            "version {version} is active; waiting for the verdict"
        ));

        loop {
            let response = self.call("config-verdict", arguments.clone()).await;
            let json = response.as_deref().unwrap_or_default();
            let result: Value = json.parse().unwrap_or_default();
            match result.get("verdict").and_then(Value::as_str) {
                Some("passed") => return Ok(()),
                Some("failed") => {
                    let reason = result.get("reason").and_then(Value::as_str);
                    let reason = reason.unwrap_or_default();
                    return Err(format!(
                        "version {version} did not pass its watch: {reason}"
                    ));
                }
                _ if clock::now() < deadline => sleep(POLL_INTERVAL).await,
                _ => {
                    let reason = response
                        .err()
                        .unwrap_or("the leader has not decided".into());
                    return Err(format!("no verdict on version {version}: {reason}"));
                }
            }
        }
    }

    /// Returns the JSON text of the result.
    async fn call(&self, name: &str, arguments: Value) -> Result<String, String> {
        let mut request = Request::new(Method::POST, self.target.url.clone());
        request.url_mut().set_path(&format!("/commands/{name}"));
        let json = HeaderValue::from_static("application/json");
        request.headers_mut().insert(CONTENT_TYPE, json);
        *request.body_mut() = Some(arguments.to_string().into());

        let response = self.client.send(request, &self.target.transport).await;
        let response = response.map_err(|error| error.to_string())?;
        let body = whole_body(&response)?;
        match response.status {
            StatusCode::OK => Ok(body),
            StatusCode::UNAUTHORIZED => Err("the token is missing or wrong".to_owned()),
            status => Err(
                match body.parse::<Value>().unwrap_or_default().get("error") {
                    Some(Value::String(reason)) if status != StatusCode::METHOD_NOT_ALLOWED => {
                        reason.clone()
                    }
                    _ => format!("the response ({status}) is not that of an admin service"),
                },
            ),
        }
    }
}

fn is_loopback(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

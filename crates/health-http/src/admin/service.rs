//! Authenticates a request, checks the role, and runs the command between two audit entries.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use health_core::Health;
use health_core::extension::{Command, CommandError, Role};
use health_core::integration::extensions::{
    MaintenanceRequest, Summary, audit_log, extension_command, extension_state,
};
use health_core::integration::json::Timestamp;
use health_core::integration::util::{HumanDuration, lock};
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::Incoming;
use ring::digest::{SHA256, digest};
use serde_json::{Map, Value, json};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::operators::{Operator, OperatorsFile};
use super::refusals::{Refusals, RefusedTokens};
use crate::body::Body;
use crate::{clock, response};

const MAX_BODY: usize = 512 * 1024;
const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// Shorter than the maximum age of a connection, so that the client gets a response.
const COMMAND_TIMEOUT: Duration = Duration::from_mins(4);
const MAX_RUNNING: usize = 32;
/// Further commands of viewers wait. They share the connection to the store with the member's
/// heartbeats.
const MAX_READING: usize = 2;
/// The audit log has only the size and the SHA-256 of a longer value.
const MAX_RECORDED_VALUE: usize = 200;

type Rejection = (StatusCode, String);

pub(super) struct AdminService {
    health: Health,
    operators: OperatorsFile,
    refused_tokens: Arc<RefusedTokens>,
    /// The refusals for a role, by operator and command.
    refusals: Mutex<BTreeMap<(String, &'static str), Refusals>>,
    running: Arc<Semaphore>,
    reading: Semaphore,
}

impl AdminService {
    pub(super) fn new(health: Health, operators: OperatorsFile) -> Self {
        Self {
            refused_tokens: RefusedTokens::attach(&health),
            health,
            operators,
            refusals: Mutex::default(),
            running: Arc::new(Semaphore::new(MAX_RUNNING)),
            reading: Semaphore::new(MAX_READING),
        }
    }

    pub(super) async fn respond(&self, request: Request<Incoming>) -> Response<Body> {
        let Some(operator) = self.operators.authenticate(request.headers()).await else {
            self.refused_tokens.count(clock::now());
            return response::unauthorized();
        };
        match self.execute(operator, request).await {
            Ok(result) => response::json(result),
            Err((code, reason)) => response::error(code, &self.health.redact(&reason)),
        }
    }

    async fn execute(
        &self,
        operator: Operator,
        request: Request<Incoming>,
    ) -> Result<String, Rejection> {
        let command = self
            .route(&request)
            .map_err(|reason| (StatusCode::NOT_FOUND, reason))?;
        let arguments = read_arguments(request.into_body()).await;
        self.authorize(&operator, &command)?;
        let arguments = arguments?;

        let result = if command.role() == Role::Viewer {
            with_timeout(async {
                let _permit = self.reading.acquire().await;
                command.run_to_json(&operator.name, arguments).await
            })
            .await
        } else {
            let Ok(permit) = Arc::clone(&self.running).try_acquire_owned() else {
                let reason = format!("{MAX_RUNNING} commands are already running; try again later");
                return Err((StatusCode::TOO_MANY_REQUESTS, reason));
            };

            let health = self.health.clone();
            #[expect(
                clippy::disallowed_methods,
                reason = "outlives the connection, and has a timeout"
            )]
            let task = tokio::spawn(async move {
                let _permit = permit;
                run_audited(&health, &operator.name, &command, arguments).await
            });
            task.await
                .unwrap_or_else(|error| Err(CommandError::new(error)))
        };
        result.map_err(|error| {
            let code = if error.is_bad_request() {
                StatusCode::BAD_REQUEST
            } else {
                StatusCode::CONFLICT
            };
            (code, error.to_string())
        })
    }

    fn route(&self, request: &Request<Incoming>) -> Result<Command, String> {
        let name = match request.uri().path().strip_prefix("/commands/") {
            Some(name) if request.method() == Method::POST => name,
            _ => return Err("expected POST /commands/NAME".into()),
        };

        match extension_command(&self.health, name) {
            Some(command) => Ok(command),
            None if name == MaintenanceRequest::COMMAND => {
                Ok(local_maintenance(self.health.clone()))
            }
            None => Err(format!(
                "this node has no command `{name}`; it may need a cluster, or a cargo feature"
            )),
        }
    }

    fn authorize(&self, operator: &Operator, command: &Command) -> Result<(), Rejection> {
        if operator.role >= command.role() {
            return Ok(());
        }

        let who = &operator.name;
        let what = command.name();
        let reason = format!(
            "`{what}` requires the role {}; {who} has the role {}",
            command.role().as_str(),
            operator.role.as_str()
        );

        let total = lock(&self.refusals)
            .entry((who.clone(), what))
            .or_default()
            .count(clock::now());
        if let Some(total) = total {
            let outcome = format!("refused ({total} so far): {reason}");
            let summary = Summary::new(what, format!("the role of {who}")).with_outcome(&outcome);
            audit_log(&self.health).record(who, what, &outcome, &summary);
        }
        Err((StatusCode::FORBIDDEN, reason))
    }
}

async fn read_arguments(body: Incoming) -> Result<Value, Rejection> {
    let Ok(body) = timeout(BODY_TIMEOUT, Limited::new(body, MAX_BODY).collect()).await else {
        let limit = HumanDuration(BODY_TIMEOUT);
        let reason = format!("the request body did not arrive within {limit}");
        return Err((StatusCode::REQUEST_TIMEOUT, reason));
    };

    let arguments = body.and_then(|body| match &*body.to_bytes() {
        [] => Ok(Map::new()),
        json => Ok(serde_json::from_slice(json)?),
    });
    arguments.map(Value::Object).map_err(|error| {
        if error.is::<LengthLimitError>() {
            let reason = format!("the request has more than {MAX_BODY} bytes");
            return (StatusCode::PAYLOAD_TOO_LARGE, reason);
        }
        let reason = format!("the body must be a JSON object: {error}");
        (StatusCode::BAD_REQUEST, reason)
    })
}

async fn run_audited(
    health: &Health,
    who: &str,
    command: &Command,
    arguments: Value,
) -> Result<String, CommandError> {
    let log = audit_log(health);
    let what = describe(health, command.name(), &arguments);
    let summary = command
        .summary(&arguments)
        .unwrap_or_else(|| Summary::of_member(command.name(), &health.report().node_id));

    log.record(who, &what, "requested", &summary.with_outcome("requested"));
    let recorded = with_timeout(log.flush()).await;
    let result = match &recorded {
        Err(error) if !command.is_urgent(&arguments) => Err(error.clone()),
        _ => with_timeout(command.run_to_json(who, arguments)).await,
    };

    let outcome = match &result {
        Ok(result) => describe(health, "done", &result.parse().unwrap_or_default()),
        Err(error) => format!("failed: {error}"),
    };
    // The error may quote a document or a panic.
    let summary = summary.with_outcome(if result.is_ok() { "done" } else { "failed" });
    log.record(who, &what, &health.redact(&outcome), &summary);
    if recorded.is_ok() {
        // After a failure the entry is stored later.
        let _ = with_timeout(log.flush()).await;
    }
    result
}

async fn with_timeout<T>(
    work: impl Future<Output = Result<T, CommandError>>,
) -> Result<T, CommandError> {
    timeout(COMMAND_TIMEOUT, work).await.map_err(|_| {
        CommandError::new(format!(
            "the command timed out after {}; it may have taken effect",
            HumanDuration(COMMAND_TIMEOUT)
        ))
    })?
}

/// `title`, followed by the fields of `object` as `name=value`.
fn describe(health: &Health, title: &str, object: &Value) -> String {
    let mut words = vec![title.to_owned()];
    let fields = object.as_object().into_iter().flatten();
    for (name, value) in fields.filter(|(_, value)| !value.is_null()) {
        let mut text = value.to_string();
        if text.len() > MAX_RECORDED_VALUE {
            // A document is a string. Its content is hashed, so that `sha256sum` of the file
            // agrees.
            let content = value.as_str().unwrap_or(&text);
            let hash = hex::encode(digest(&SHA256, content.as_bytes()));
            text = format!("({} bytes, SHA-256 {hash})", content.len());
        }
        // Each alone, because the mask of a private key extends to the end of its text.
        words.push(health.redact(&format!("{name}={text}")));
    }
    words.join(" ")
}

/// The `maintenance` command, unless a cluster provides it.
fn local_maintenance(health: Health) -> Command {
    Command::new(
        MaintenanceRequest::COMMAND,
        Role::Operator,
        move |_, request: MaintenanceRequest| ready(set_local_maintenance(&health, &request)),
    )
}

/// Begins or ends the maintenance of this node, unless the request needs the cluster.
fn set_local_maintenance(
    health: &Health,
    request: &MaintenanceRequest,
) -> Result<Value, CommandError> {
    if !request.is_for(&health.report().node_id) {
        return Err(CommandError::new(
            "this node cannot reach other members; leave out --member",
        ));
    }
    if request.on && !request.force && extension_state(health).in_cluster {
        return Err(CommandError::new(
            "cannot check for other ready members; enable the feature `admin` of health-cluster, or use --force",
        ));
    }

    let mut result = request.apply(health)?;
    let duration = request.for_ms.filter(|_| request.on);
    let until = duration.and_then(|ms| clock::wall().checked_add(Duration::from_millis(ms)));
    if let Some(result) = result.as_object_mut() {
        result.insert("until".to_owned(), json!(until.map(Timestamp)));
    }
    Ok(result)
}

#[cfg(test)]
mod tests {
    use health_core::Health;

    #[test]
    fn a_private_key_masks_no_other_argument() {
        let document = "-----BEGIN PRIVATE KEY-----MAQB";
        let arguments = serde_json::json!({"document": document, "name": "limits"});
        assert_eq!(
            super::describe(&Health::new(), "set", &arguments),
            "set document=\"-----BEGIN *** name=\"limits\""
        );
    }

    #[test]
    fn a_long_value_is_recorded_by_the_hash_of_its_content() {
        let arguments = serde_json::json!({"document": "\"a\"\n".repeat(100), "name": "limits"});
        assert_eq!(
            super::describe(&Health::new(), "set", &arguments),
            "set document=(400 bytes, SHA-256 1686b7c0d58ee1c2922f1a692eef83c584c226c4cc6267dd9c660446b8352521) name=\"limits\""
        );
    }
}

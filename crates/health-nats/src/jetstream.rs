//! Queries whether JetStream is available to the client's account.

use std::time::Instant;

use async_nats::{Client, Request, RequestErrorKind};
use health_checks::server::{ErrorKind, ServerError, Stage, within};
use serde_json::Value;

/// Until a cluster notices that its leader is lost, no server responds.
const RESPONSE: Stage = Stage::Answer;
const DISABLED: ErrorKind =
    ErrorKind::Specific("has no JetStream; enable it for the server and for this account");
const NO_LEADER: ErrorKind =
    ErrorKind::Specific("JetStream has no leader; restore a majority of its servers");

pub(crate) async fn check(client: &Client, deadline: Instant) -> Result<(), ServerError> {
    // Unlike the client's shared inbox, a new inbox leaves nothing behind after a timeout.
    let request = Request::new().inbox(client.new_inbox()).timeout(None);
    match within(
        deadline,
        RESPONSE,
        client.send_request("$JS.API.INFO", request),
    )
    .await?
    {
        Ok(response) => judge(&response.payload).map_err(ServerError::new),
        Err(error) if error.kind() == RequestErrorKind::NoResponders => {
            Err(ServerError::new(DISABLED))
        }
        Err(error) => Err(ServerError::with_error(ErrorKind::Ended, error)),
    }
}

fn judge(response: &[u8]) -> Result<(), ErrorKind> {
    let response: Value =
        serde_json::from_slice(response).map_err(|_| ErrorKind::UnexpectedAnswer)?;
    let Some(error) = response.get("error") else {
        return Ok(());
    };
    Err(match error.get("err_code").and_then(Value::as_u64) {
        Some(10_008) => NO_LEADER,
        Some(10_039 | 10_076) => DISABLED,
        Some(code) => ErrorKind::Code(format!("JetStream error {code}")),
        None => ErrorKind::Other,
    })
}

//! Queries whether JetStream is available to the client's account.

use std::time::Instant;

use async_nats::{Client, Request, RequestErrorKind};
use health_checks::server::{ErrorKind, ServerError, Stage, within};
use serde_json::Value;

pub(crate) async fn check(client: &Client, deadline: Instant) -> Result<(), ServerError> {
    // Unlike the client's shared inbox, a new inbox leaves nothing behind after a timeout.
    let request = Request::new().inbox(client.new_inbox()).timeout(None);
    let response = client.send_request("$JS.API.INFO", request);
    // Until a cluster notices that its leader is lost, no server responds.
    let response = within(deadline, Stage::Answer, response).await;
    match response.map_err(|error| error.quoting("no response from JetStream to $JS.API.INFO"))? {
        Ok(response) => judge(&response.payload),
        Err(error) if error.kind() == RequestErrorKind::NoResponders => {
            Err(ServerError::new(ErrorKind::Specific("has no JetStream")).quoting(error))
        }
        Err(error) => Err(ServerError::new(ErrorKind::Other).quoting(error)),
    }
}

fn judge(response: &[u8]) -> Result<(), ServerError> {
    let response: Value = serde_json::from_slice(response)
        .map_err(|error| ServerError::new(ErrorKind::UnexpectedAnswer).quoting(error))?;
    let Some(error) = response.get("error") else {
        return Ok(());
    };
    let code = error.get("err_code").unwrap_or(&Value::Null);
    let words = error.get("description").and_then(Value::as_str);
    let kind = ErrorKind::Code(format!("JetStream error {code}"));
    Err(ServerError::new(kind).quoting(words.unwrap_or_default()))
}

//! Queries whether JetStream is available to the client's account.

use std::time::Instant;

use async_nats::{Client, Request, RequestErrorKind};
use health_connection::{ErrorKind, ServerError, Stage, within};
use serde_json::Value;

use crate::connection::ConnectionSource;

/// Requests the account's information at `subject`. After a failure, a dedicated client may reach
/// another server.
pub(crate) async fn check(
    source: &ConnectionSource,
    subject: &str,
    deadline: Instant,
) -> Result<(), ServerError> {
    // A call that times out closes its client, unless a slow login has left it too little time.
    let call = source.call(async |connection| Ok(request(&connection.client, subject).await));
    // Until a cluster notices that its leader is lost, no server responds.
    let response = within(deadline, Stage::Answer, call).await;
    let response = response
        .map_err(|error| error.quoting(format!("no response from JetStream to {subject}")))?;
    response?.inspect_err(|_| source.disconnect())
}

async fn request(client: &Client, subject: &str) -> Result<(), ServerError> {
    // Unlike the client's shared inbox, a new inbox leaves nothing behind after a timeout.
    let request = Request::new().inbox(client.new_inbox()).timeout(None);
    match client.send_request(subject.to_owned(), request).await {
        Ok(response) => judge(&response.payload),
        Err(error) if error.kind() == RequestErrorKind::NoResponders => {
            let error = ServerError::new(ErrorKind::Specific("has no JetStream"));
            Err(error.quoting(format!("no responders for {subject}")))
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

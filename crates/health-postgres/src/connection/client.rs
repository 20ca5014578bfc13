//! Queries through a `tokio_postgres::Client` of the service, and what its errors mean.

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Instant;

use async_trait::async_trait;
use health_checks::server::{ErrorKind, InFlight, ServerError, Stage, timed, within};
use tokio_postgres::{Client, SimpleQueryMessage};

use super::{ConnectionSource, Executor, ResultSet, Target, TextRow, classify_sqlstate};

impl From<Client> for ConnectionSource {
    fn from(client: Client) -> Self {
        Arc::new(client).into()
    }
}

impl From<Arc<Client>> for ConnectionSource {
    fn from(client: Arc<Client>) -> Self {
        Self(Box::new(SharedClient {
            client,
            in_flight: InFlight::default(),
        }))
    }
}

struct SharedClient {
    client: Arc<Client>,
    in_flight: InFlight<Result<Vec<SimpleQueryMessage>, tokio_postgres::Error>>,
}

#[async_trait]
impl Executor for SharedClient {
    async fn query(
        &self,
        sql: &str,
        _: Target,
        deadline: Instant,
    ) -> Result<ResultSet, ServerError> {
        within(deadline, Stage::Query, self.in_flight.wait()).await?;
        let (client, sql) = (self.client.clone(), sql.to_owned());
        let query = Box::pin(async move { client.simple_query(&sql).await });
        let query = within(deadline, Stage::Query, self.in_flight.run(query));
        let (messages, latency_ms) = timed(query).await?;
        Ok(ResultSet {
            rows: rows(&messages.map_err(server_error)?),
            latency_ms,
            tls: None,
        })
    }
}

pub(super) fn rows(messages: &[SimpleQueryMessage]) -> Vec<TextRow> {
    let row = |message: &SimpleQueryMessage| match message {
        SimpleQueryMessage::Row(row) => Some(
            (0..row.len())
                .map(|column| row.try_get(column).ok().flatten().map(str::to_owned))
                .collect(),
        ),
        _ => None,
    };
    messages.iter().filter_map(row).collect()
}

pub(super) fn server_error(error: tokio_postgres::Error) -> ServerError {
    ServerError::with_error(classify(&error), error)
}

fn classify(error: &tokio_postgres::Error) -> ErrorKind {
    if let Some(code) = error.code() {
        return classify_sqlstate(code.code());
    }
    if error.is_closed() {
        return ErrorKind::Ended;
    }
    // The kinds of these errors are private; only their texts differ.
    match error.to_string().as_str() {
        "error performing TLS handshake" => return ErrorKind::Tls,
        "authentication error" => return ErrorKind::Credentials,
        "unexpected message from server" | "error parsing response from server" => {
            return ErrorKind::UnexpectedAnswer;
        }
        _ => {}
    }
    let mut next: Option<&(dyn Error + 'static)> = Some(error);
    while let Some(error) = next {
        if let Some(error) = error.downcast_ref::<io::Error>() {
            return ErrorKind::from_io(error);
        }
        if error.to_string() == "password missing" {
            return ErrorKind::Credentials;
        }
        next = error.source();
    }
    ErrorKind::Other
}

//! Queries whose errors are those of a lag source.

use std::str::FromStr;
use std::time::{Duration, Instant};

use health_connection::ServerError;
use health_lag::SourceError;

use crate::NAME;
use crate::connection::{self, ConnectionSource, ResultSet};

/// The timeout of a query. A poller has its own timeout, which is usually shorter.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn deadline() -> Instant {
    health_connection::now() + TIMEOUT
}

/// Runs `queries` with a deadline, and finds the reason if they wait for a pool in vain.
pub(super) async fn explain<T, F>(
    source: &ConnectionSource,
    queries: impl FnOnce(Instant) -> F,
) -> Result<T, ServerError>
where
    F: Future<Output = Result<T, ServerError>>,
{
    let deadline = deadline();
    health_connection::explain(source.pool(), deadline, queries(deadline)).await
}

pub(super) async fn query(source: &ConnectionSource, sql: &str) -> Result<ResultSet, SourceError> {
    let response = explain(source, |deadline| source.query(sql, deadline)).await;
    response.map_err(source_error)
}

pub(super) async fn write(source: &ConnectionSource, sql: &str) -> Result<(), SourceError> {
    let response = explain(source, |deadline| source.write(sql, deadline)).await;
    response.map_err(source_error)
}

/// A column of the first row of an answer.
pub(super) fn value<T: FromStr>(answer: &ResultSet, column: usize) -> Result<T, SourceError> {
    answer.value(column).map_err(source_error)
}

health_lag::define_source_error!(pub(super) ServerError, NAME);

/// The error for a malformed result.
pub(super) fn unexpected_answer() -> SourceError {
    source_error(connection::unexpected_answer())
}

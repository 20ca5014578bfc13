//! Queries through any client.
//!
//! Many clients send only one statement at a time, and need the types of its columns at compile
//! time. So the statements of a query are combined into one, which returns each row as the text of
//! a composite value.

use std::mem::take;
use std::time::Instant;

use async_trait::async_trait;
use health_connection::{CustomClient, ErrorKind, Query, QueryResult, ServerError, timed};

use super::{ConnectionSource, Executor, Response, ResultSet, Target, TextRow};

impl ConnectionSource {
    /// Creates a source that queries through any client. Use it for a client that has no feature
    /// here. Each statement is a `SELECT` of one `text` column, which is named `value` and is never
    /// NULL.
    ///
    /// The client keeps control of its connections: the source sets no timeouts on them, and never
    /// closes them.
    ///
    /// # Examples
    ///
    /// ```
    /// use health_postgres::{ConnectionSource, PostgresCheck, Query, QueryResult};
    ///
    /// struct Database(deadpool_postgres::Pool);
    ///
    /// impl Query for Database {
    ///     type Row = String;
    ///
    ///     async fn query(&self, sql: &str) -> QueryResult<String> {
    ///         let rows = self.0.get().await?.query(sql, &[]).await?;
    ///         Ok(rows.iter().map(|row| row.get(0)).collect())
    ///     }
    /// }
    ///
    /// # fn example(pool: deadpool_postgres::Pool) {
    /// let check = PostgresCheck::new(ConnectionSource::new(Database(pool)));
    /// # }
    /// ```
    pub fn new(client: impl Query<Row = String>) -> Self {
        Self(Box::new(CustomClient::new(client)))
    }

    /// Creates a source that queries through an async closure, which saves implementing [`Query`].
    /// The closure receives a clone of `pool` and a statement as for [`new`](Self::new).
    ///
    /// # Examples
    ///
    /// ```
    /// # fn example(pool: deadpool_postgres::Pool) {
    /// let source = health_postgres::ConnectionSource::from_fn(pool, |pool, sql| async move {
    ///     let rows = pool.get().await?.query(&sql, &[]).await?;
    ///     Ok(rows.iter().map(|row| row.get(0)).collect())
    /// });
    /// # }
    /// ```
    pub fn from_fn<P, F, Fut>(pool: P, query: F) -> Self
    where
        P: Clone + Send + Sync + 'static,
        F: Fn(P, String) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = QueryResult<String>> + Send + 'static,
    {
        Self(Box::new(CustomClient::from_fn(pool, query)))
    }

    /// Creates a source that queries through a blocking closure. Use it for a synchronous client.
    /// Each call runs on a dedicated thread, so a call that hangs delays neither the runtime nor
    /// the exit of the process.
    ///
    /// With diesel, the closure gets a connection and returns
    /// `Ok(dsl::sql::<Text>(sql).load(&mut connection)?)`. A check of a closure fails while the
    /// pool is full, so make it critical only on a separate pool.
    pub fn from_blocking_fn<P, F>(pool: P, query: F) -> Self
    where
        P: Send + Sync + 'static,
        F: Fn(&P, &str) -> QueryResult<String> + Send + Sync + 'static,
    {
        Self(Box::new(CustomClient::from_blocking_fn(pool, query)))
    }
}

#[async_trait]
impl Executor for CustomClient<String> {
    fn has_session(&self) -> bool {
        false
    }

    async fn query(&self, sql: &str, _: Target, deadline: Instant) -> Response {
        let (rows, latency_ms) =
            timed(self.rows(combine(sql), deadline, |_| ErrorKind::Other)).await?;
        let rows: Option<_> = rows.iter().map(|row| parse_row(row)).collect();
        Ok(ResultSet {
            rows: rows.ok_or_else(|| ServerError::new(ErrorKind::UnexpectedAnswer))?,
            latency_ms,
            ..ResultSet::default()
        })
    }
}

/// Combines `SELECT` statements into one. Unlike `UNION ALL`, an array guarantees the order of the
/// rows.
fn combine(sql: &str) -> String {
    let mut in_literal = false;
    let statements = sql.split(|c| {
        in_literal ^= c == '\'';
        c == ';' && !in_literal
    });
    let arrays: Vec<_> = statements
        .map(|statement| format!("ARRAY(SELECT ROW(r.*)::text FROM ({statement}) r)"))
        .collect();
    format!("SELECT pg_catalog.unnest({}) AS value", arrays.join(" || "))
}

/// Parses a row: see "Composite Type Input and Output Syntax" in PostgreSQL's manual.
fn parse_row(text: &str) -> Option<TextRow> {
    let mut chars = text
        .strip_prefix('(')?
        .strip_suffix(')')?
        .chars()
        .peekable();
    let mut row = TextRow::new();
    let mut column = None::<String>;
    let mut in_quotes = false;
    while let Some(c) = chars.next() {
        if c == ',' && !in_quotes {
            row.push(take(&mut column));
            continue;
        }
        let column = column.get_or_insert_default();
        match c {
            '"' | '\\' if in_quotes && chars.next_if_eq(&c).is_some() => column.push(c),
            '"' => in_quotes = !in_quotes,
            _ => column.push(c),
        }
    }
    row.push(column);
    (!in_quotes).then_some(row)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_parsed() {
        for (text, expected) in [
            ("()", &[None][..]),
            (
                r#"(t,,"",0/1F)"#,
                &[Some("t"), None, Some(""), Some("0/1F")],
            ),
            (r#"("""a"", (b)\\",)"#, &[Some(r#""a", (b)\"#), None]),
        ] {
            let row = parse_row(text).unwrap();
            assert!(
                row.iter()
                    .map(Option::as_deref)
                    .eq(expected.iter().copied()),
                "{row:?}"
            );
        }
        for malformed in ["", "1", "(1", r#"("a)"#] {
            assert_eq!(parse_row(malformed), None);
        }
    }

    #[test]
    fn a_semicolon_in_a_literal_does_not_end_the_statement() {
        assert!(combine("SELECT 'a'';b'; SELECT 2").contains("(SELECT 'a'';b')"));
    }
}

//! The records of a cluster in a table.

use std::fmt::Write as _;
use std::time::Duration;

use async_trait::async_trait;
#[cfg(feature = "tokio-postgres")]
use health_checks::InvalidCheck;
use health_checks::server::{self, ErrorKind, ServerError};
use health_cluster::{Record, Records, Store, StoreError, Version};

use crate::NAME;
use crate::connection::{ConnectionSource, ResultSet, TextRow};

/// The timeout of a call, in case the caller sets none.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The advisory lock lets members create the table concurrently without an error. It is
/// released at the end of the transaction, which all statements of one query share.
const CREATE_TABLE: &str = "SELECT pg_catalog.pg_advisory_xact_lock(pg_catalog.hashtext('health_cluster')); \
    CREATE TABLE IF NOT EXISTS health_cluster (\
    cluster bytea, key bytea, version bigserial, value bytea NOT NULL, PRIMARY KEY (cluster, key))";

/// A member cancels a write that is not answered, but the server keeps running it: while another
/// transaction locks the record, each attempt would occupy one more connection.
const LOCK_TIMEOUT: &str = "SET LOCAL lock_timeout = '1s'";

/// The SQLSTATE `undefined_table`.
const NO_TABLE: &str = "SQLSTATE 42P01";
/// The SQLSTATE `serialization_failure`: under `default_transaction_isolation`, another transaction
/// wrote first, and this one wrote nothing.
const NOT_SERIALIZABLE: &str = "SQLSTATE 40001";

/// The records of a cluster in PostgreSQL, through everything that converts into a
/// [`ConnectionSource`]. Each call is one round trip.
///
/// ```
/// # #[cfg(feature = "sqlx")]
/// # async fn example(health: &health_core::Health, pool: sqlx::PgPool) -> Result<(), Box<dyn std::error::Error>> {
/// # use health_cluster::Cluster;
/// # use health_postgres::{PostgresCheck, PostgresStore};
/// # async fn run_scheduler(_epoch: u64) {}
/// let cluster = Cluster::join(&health, PostgresStore::new(pool.clone())).await?;
/// cluster.while_leader(|epoch| run_scheduler(epoch));
/// health.register(PostgresCheck::new(pool).critical().within(cluster.budget(0.3)))?;
/// # Ok(()) }
/// ```
///
/// While a pool of the service has no free connection, the member cannot reach its cluster. If that
/// happens, give the store a connection of its own, with [`ConnectionSource::connect`].
///
/// # The table
///
/// All clusters of a database share the table `health_cluster`, in the first schema of the
/// `search_path`. The first call creates it, which needs `CREATE` on the schema. If another user
/// creates it, grant the service `SELECT`, `INSERT`, `UPDATE` and `DELETE` on the table, and `USAGE` on
/// the sequence `health_cluster_version_seq`. To read it:
///
/// ```sql
/// SELECT encode(key, 'escape'), version, encode(value, 'escape') FROM health_cluster WHERE cluster = 'shop';
/// ```
///
/// # Failover
///
/// A standby is refused, because its records may be old. After a failover the new primary is used
/// as soon as the connections lead to it. If the address has several hosts, add
/// `target_session_attrs=read-write`. With **asynchronous replication the new primary may lack the
/// last writes**. Then a leader may get an epoch that another one already had. If that matters, list
/// the standby in `synchronous_standby_names`.
///
/// # Only the latest leader writes
///
/// A leader that was suspended may not know yet that there is a new one. So compare its epoch in the
/// transaction in which it writes. A table of the service holds the highest epoch that has written:
///
/// ```sql
/// CREATE TABLE scheduler (epoch bigint NOT NULL);
/// INSERT INTO scheduler VALUES (0);
/// ```
///
/// ```
/// # #[cfg(feature = "sqlx")]
/// # mod scheduler {
/// use sqlx::{Error, PgPool, query};
///
/// /// Fails if a later leader has already written.
/// async fn pay_invoices(pool: &PgPool, epoch: i64) -> Result<(), Error> {
///     let mut transaction = pool.begin().await?;
///     let fence = query("UPDATE scheduler SET epoch = $1 WHERE epoch <= $1").bind(epoch);
///     if fence.execute(&mut *transaction).await?.rows_affected() == 0 {
///         return Err(Error::RowNotFound);
///     }
///     query("UPDATE invoices SET paid = true WHERE due < now()").execute(&mut *transaction).await?;
///     transaction.commit().await
/// }
/// # }
/// ```
///
/// The row is locked until the transaction ends. So the transactions of two leaders never overlap, and
/// what the new leader reads after its `UPDATE` is not changed by the old one.
#[derive(Debug)]
pub struct PostgresStore {
    source: ConnectionSource,
    cluster: String,
}

impl PostgresStore {
    /// Queries through a pool or client of the service: see [`ConnectionSource`]. The name of the
    /// cluster is `default`.
    pub fn new(source: impl Into<ConnectionSource>) -> Self {
        Self {
            source: source.into(),
            cluster: "default".to_owned(),
        }
    }

    /// Queries through a connection of its own without TLS: see [`ConnectionSource::connect`].
    #[cfg(feature = "tokio-postgres")]
    pub fn connect(address: &str) -> Result<Self, InvalidCheck> {
        ConnectionSource::connect(address).map(Self::new)
    }

    /// The name of the cluster. Services that share a database need different names.
    pub fn cluster(mut self, name: impl Into<String>) -> Self {
        self.cluster = name.into();
        self
    }

    /// The records, or only that of `key`.
    async fn select(&self, key: Option<&str>) -> Result<Records, StoreError> {
        let sql = format!(
            "SELECT pg_catalog.pg_is_in_recovery(); {}",
            read_sql(&self.cluster, key)
        );
        let deadline = server::now() + TIMEOUT;
        let mut answer = self.source.query(&sql, deadline).await;
        if is_error(&answer, NO_TABLE) {
            self.create_table().await?;
            answer = self.source.query(&sql, deadline).await;
        }
        let answer = answer.map_err(unavailable)?;
        let (is_standby, rows) = answer.rows.split_first().ok_or_else(unexpected_answer)?;
        match is_standby.first() {
            Some(Some(is_standby)) if is_standby == "f" => records(rows),
            Some(Some(is_standby)) if is_standby == "t" => {
                Err(unavailable(ServerError::new(ErrorKind::Specific(
                    "is a standby where a primary is expected; check whether it failed over, or correct the address",
                ))))
            }
            _ => Err(unexpected_answer()),
        }
    }

    /// Sends `sql`, which changes a record.
    async fn change(&self, sql: &str) -> Result<ResultSet, StoreError> {
        let deadline = server::now() + TIMEOUT;
        let mut answer = self.source.write(sql, deadline).await;
        if is_error(&answer, NO_TABLE) {
            self.create_table().await?;
            answer = self.source.write(sql, deadline).await;
        }
        if is_error(&answer, NOT_SERIALIZABLE) {
            return Err(StoreError::Conflict);
        }
        answer.map_err(unavailable)
    }

    async fn create_table(&self) -> Result<(), StoreError> {
        let deadline = server::now() + TIMEOUT;
        let created = self.source.query(CREATE_TABLE, deadline).await;
        created.map(drop).map_err(unavailable)
    }
}

#[async_trait]
impl Store for PostgresStore {
    async fn read(&self) -> Result<Records, StoreError> {
        self.select(None).await
    }

    async fn read_one(&self, key: &str) -> Result<Option<Record>, StoreError> {
        Ok(self.select(Some(key)).await?.remove(key))
    }

    async fn write(
        &self,
        key: &str,
        expected: Option<Version>,
        value: Option<&[u8]>,
    ) -> Result<Version, StoreError> {
        let sql = write_sql(&self.cluster, key, expected, value);
        let answer = self.change(&format!("{LOCK_TIMEOUT}; {sql}")).await?;
        version(answer.rows.first().ok_or(StoreError::Conflict)?)
    }

    async fn write_and_read(
        &self,
        key: &str,
        expected: Option<Version>,
        value: &[u8],
    ) -> Result<Records, StoreError> {
        // All statements are one transaction. Under a stricter `default_transaction_isolation`
        // those of several members would conflict. The commit does not wait for the disk: if the
        // server crashes, the member writes its record again.
        let sql = format!(
            "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SET LOCAL synchronous_commit = off; {LOCK_TIMEOUT}; {}; {}",
            write_sql(&self.cluster, key, expected, Some(value)),
            read_sql(&self.cluster, None)
        );
        let answer = self.change(&sql).await?;
        match answer.rows.split_first() {
            // The first row is the new version, if the record was written. A standby refuses the write.
            Some((written, rows)) if written.len() == 1 => records(rows),
            _ => Err(StoreError::Conflict),
        }
    }
}

fn unavailable(error: ServerError) -> StoreError {
    StoreError::Unavailable(error.into_error(NAME))
}

fn unexpected_answer() -> StoreError {
    unavailable(ServerError::new(ErrorKind::UnexpectedAnswer))
}

fn is_error(answer: &Result<ResultSet, ServerError>, code: &str) -> bool {
    let kind = answer.as_ref().err().map(ServerError::kind);
    matches!(kind, Some(ErrorKind::Code(answer)) if answer == code)
}

fn read_sql(cluster: &str, key: Option<&str>) -> String {
    let mut sql = format!(
        "SELECT pg_catalog.encode(key, 'hex'), version, pg_catalog.encode(value, 'hex') \
         FROM health_cluster WHERE cluster = {}",
        literal(cluster.as_bytes())
    );
    if let Some(key) = key {
        // Writing to a string cannot fail.
        let _ = write!(sql, " AND key = {}", literal(key.as_bytes()));
    }
    sql
}

/// Returns the version of the write, or no row if the record is not as expected.
fn write_sql(cluster: &str, key: &str, expected: Option<Version>, value: Option<&[u8]>) -> String {
    const NEXT: &str =
        "pg_catalog.nextval(pg_catalog.pg_get_serial_sequence('health_cluster', 'version'))";
    let (cluster, key) = (literal(cluster.as_bytes()), literal(key.as_bytes()));
    let record = format!("cluster = {cluster} AND key = {key}");
    match (expected, value.map(literal)) {
        (None, Some(value)) => format!(
            "INSERT INTO health_cluster (cluster, key, value) VALUES ({cluster}, {key}, {value}) \
             ON CONFLICT DO NOTHING RETURNING version"
        ),
        (Some(Version(version)), Some(value)) => format!(
            "UPDATE health_cluster SET version = DEFAULT, value = {value} \
             WHERE {record} AND version = {version} RETURNING version"
        ),
        (Some(Version(version)), None) => format!(
            "DELETE FROM health_cluster WHERE {record} AND version = {version} RETURNING {NEXT}"
        ),
        (None, None) => {
            format!("SELECT {NEXT} WHERE NOT EXISTS (SELECT FROM health_cluster WHERE {record})")
        }
    }
}

/// Encodes arbitrary bytes as an SQL expression.
fn literal(bytes: &[u8]) -> String {
    let mut sql = "pg_catalog.decode('".to_owned();
    for byte in bytes {
        // Writing to a string cannot fail.
        let _ = write!(sql, "{byte:02x}");
    }
    sql + "', 'hex')"
}

/// The records in the answer to [`read_sql`].
fn records(rows: &[TextRow]) -> Result<Records, StoreError> {
    let records = rows.iter().map(record);
    records.collect::<Option<_>>().ok_or_else(unexpected_answer)
}

fn record(row: &TextRow) -> Option<(String, Record)> {
    let [Some(key), Some(version), Some(value)] = row.as_slice() else {
        return None;
    };
    let record = Record {
        version: Version(version.parse().ok()?),
        value: decode_hex(value)?,
    };
    Some((String::from_utf8(decode_hex(key)?).ok()?, record))
}

fn decode_hex(hex: &str) -> Option<Vec<u8>> {
    let digits = hex.as_bytes().chunks(2);
    digits
        .map(|byte| u8::from_str_radix(str::from_utf8(byte).ok()?, 16).ok())
        .collect()
}

fn version(row: &TextRow) -> Result<Version, StoreError> {
    let version = row
        .first()
        .and_then(|version| version.as_ref()?.parse().ok());
    version.map(Version).ok_or_else(unexpected_answer)
}

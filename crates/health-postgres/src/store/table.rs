//! The statement that creates the store's table, and what its errors mean.

use health_cluster::StoreError;
use health_connection::{ErrorKind, ServerError};

use super::{sqlstate, store_error};

/// Without `IF NOT EXISTS`, so that the statements after it never change an existing table.
const CREATE_TABLE: &str = "CREATE TABLE health_cluster (\
    cluster bytea, key bytea, version bigint NOT NULL, value bytea NOT NULL, PRIMARY KEY (cluster, key))";

/// Supabase's default privileges include `anon` and `authenticated`, the roles of its public API.
/// `concat_ws` skips a role that does not exist.
const REVOKE_FROM_VISITORS: &str = "DO $$ BEGIN EXECUTE concat_ws(', ', \
    'REVOKE ALL ON health_cluster FROM PUBLIC', to_regrole('anon'), to_regrole('authenticated')); END $$";

/// The service itself may have one of those roles.
const GRANT_TO_OWNER: &str = "GRANT ALL ON health_cluster TO CURRENT_USER";

/// Our own SQLSTATE, for a new table that is in a publication.
const PUBLISHED: &str = "ZH001";
/// The SQLSTATE if the role may use no schema of its `search_path`.
const NO_SCHEMA: &str = "3F000";
/// The SQLSTATEs of a `CREATE TABLE` that lost the race with another member.
const ALREADY_CREATED: [&str; 3] = ["23505", "42710", "42P07"];

/// The statements that create the table, for one transaction. It is rolled back if the server
/// reports the new table as published, which covers every kind of publication.
pub(super) fn guarded_creation() -> String {
    format!(
        "{CREATE_TABLE}; {REVOKE_FROM_VISITORS}; {GRANT_TO_OWNER}; \
         DO $$ BEGIN IF EXISTS (SELECT FROM pg_catalog.pg_publication_tables \
         WHERE schemaname = pg_catalog.current_schema() AND tablename = 'health_cluster') \
         THEN RAISE 'health_cluster would be published' USING ERRCODE = '{PUBLISHED}'; END IF; END $$"
    )
}

/// Converts an error of [`guarded_creation`]. A table that another member has created is no error.
pub(super) fn explain(error: ServerError) -> Result<(), StoreError> {
    const SUBJECT: &str = "cannot create the table health_cluster";
    match sqlstate(&error) {
        Some(code) if ALREADY_CREATED.contains(&code) => Ok(()),
        Some(PUBLISHED) => {
            // The message of a check holds 512 bytes, so this one has no room for more words.
            let message = format!(
                "{SUBJECT}: a publication would include it, which stops subscribers that lack it; \
                 as our user, run this on them first, then here: \
                 {CREATE_TABLE}; {REVOKE_FROM_VISITORS};"
            );
            Err(StoreError::Refused(message.into()))
        }
        code if code == Some(NO_SCHEMA) || *error.kind() == ErrorKind::Permission => {
            let advice = "run the migration in the documentation of `PostgresStore`";
            let subject = format!("{SUBJECT} ({advice}): postgres");
            Err(store_error(error, &subject))
        }
        _ => Err(store_error(error, &format!("{SUBJECT}: postgres"))),
    }
}

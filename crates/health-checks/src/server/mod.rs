//! Shared parts of the checks of servers: connections, deadlines, errors, and the state of a
//! database.
//!
//! The crates of servers, such as `health-postgres`, use it. For a check of your own,
//! [`check_fn`](health_core::check_fn) is easier.
//!
//! # The check of a new server
//!
//! ```
//! use health_checks::server::{self, IdleConnections, Resolver, ServerError, Stage, within};
//! use health_core::{Check, CheckContext, CheckExt, Outcome, Registration};
//! use tokio::{io::{AsyncReadExt, AsyncWriteExt}, net::TcpStream};
//!
//! /// Checks that an echo server answers.
//! pub struct EchoCheck {
//!     host: String,
//!     port: u16,
//!     resolver: Resolver,
//!     idle: IdleConnections<TcpStream>,
//! }
//!
//! impl EchoCheck {
//!     async fn open(&self) -> Result<TcpStream, ServerError> {
//!         let addresses = self.resolver.addresses(&self.host, self.port).await?;
//!         Ok(TcpStream::connect(&*addresses).await?)
//!     }
//!
//!     async fn connect(&self) -> Result<TcpStream, ServerError> {
//!         self.idle.renew(self.open()).await?;
//!         match self.idle.take() {
//!             Some(stream) => Ok(stream),
//!             None => self.open().await,
//!         }
//!     }
//!
//!     async fn ping(&self, cx: &CheckContext) -> Result<Outcome, ServerError> {
//!         let deadline = server::deadline(cx);
//!         let mut stream = within(deadline, Stage::Connect, self.connect()).await??;
//!         within(deadline, Stage::Query, stream.write_u8(0)).await??;
//!         within(deadline, Stage::Query, stream.read_u8()).await??;
//!         // After an error or a timeout, the connection is dropped instead.
//!         self.idle.keep(stream);
//!         Ok(Outcome::healthy())
//!     }
//! }
//!
//! #[async_trait::async_trait]
//! impl Check for EchoCheck {
//!     async fn check(&self, cx: &CheckContext) -> Outcome {
//!         self.ping(cx).await.unwrap_or_else(|error| error.outcome("echo"))
//!     }
//! }
//!
//! // Lets `Health::register` take the check.
//! impl From<EchoCheck> for Registration {
//!     fn from(check: EchoCheck) -> Self {
//!         server::registration("echo", "an echo server", check)
//!     }
//! }
//!
//! // Adds `.critical()`, `.interval(…)` and the other options.
//! ```

mod connection;
mod credentials;
mod endpoints;
mod error;
mod expectations;
mod pool;
mod query;

use std::time::Instant;

use health_core::{Check, CheckContext, CheckExt, Registration};

pub use crate::limits::{StatusLimits, percent, to_f64};
pub use crate::resolver::Resolver;
pub use connection::{IdleConnections, InFlight, QueryFuture, with_connection};
pub use credentials::{Credentials, describe_parameter};
pub use endpoints::connect_to_any;
pub use error::{ErrorKind, ServerError, Stage, timed, within};
pub use expectations::{
    Assessment, ConnectionUsage, DatabaseRole, Expectations, ServerState, judge, worst,
};
pub use pool::{Ping, diagnose_pool, finish_login};
pub use query::{CustomClient, Query, QueryResult};

use crate::clock;

/// The defaults of a server's check: non-critical, every 5 s, with a timeout of
/// 5 s, unhealthy after 3 failures and healthy after 2 successes.
pub fn registration(
    name: &'static str,
    description: &'static str,
    check: impl Check + 'static,
) -> Registration {
    Registration::new(name, check)
        .description(description)
        .thresholds(3, 2)
}

/// The monotonic clock. A paused runtime pauses it.
pub fn now() -> Instant {
    clock::instant()
}

/// When a check should give up: a little before its timeout, so that it can still report what it
/// waited for.
pub fn deadline(cx: &CheckContext) -> Instant {
    clock::before(clock::instant(), cx.deadline(), clock::ONE_TWENTIETH)
}

//! What the checks of servers share: connections, pools, timeouts and the kinds of error.
//!
//! Depend on `health-checks` or on the crate of your server instead. `health_checks::server` has
//! the part that you can build on. **This crate is outside semver**, so the other crates of the
//! toolkit require its exact version.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod clock;
pub mod limits;
mod resolver;
mod single_flight;
mod validation;

pub use clock::{before, deadline, now, since_ms};
pub use resolver::Resolver;
pub use validation::{Validation, require};

cfg_select! {
    feature = "server" => {
        mod credentials;
        mod dedicated;
        mod endpoints;
        mod error;
        mod expectations;
        mod logins;
        mod pool;
        mod pool_monitor;
        mod progress;
        mod query;
        mod registration;
        mod rejection;
        mod responses;
        mod separate_login;
        mod shared;
        pub mod sqlx;

        pub use credentials::{Credentials, describe_parameter, split_urls};
        pub use dedicated::Dedicated;
        pub use endpoints::connect_to_any;
        pub use error::{ErrorKind, ServerError, Stage, timed, within};
        pub use expectations::{
            Assessment, ConnectionUsage, DatabaseRole, Expectations, LimitScope, ReplicationState,
            ServerState, judge, judge_role, worst,
        };
        pub use logins::Logins;
        pub use pool::{Pool, SilentRetries, explain};
        pub use pool_monitor::PoolMonitor;
        pub use progress::Progress;
        pub use query::{CustomClient, Query, QueryResult};
        pub use registration::registration;
        pub use rejection::RejectionPeriod;
        pub use responses::on_response;
        pub use separate_login::SeparateLogin;
        pub use shared::{InFlight, QueryFuture, query_after_wait, with_connection};
    }
    _ => {}
}

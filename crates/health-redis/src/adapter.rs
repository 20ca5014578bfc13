//! Judges the calls of an adapter, which needs a new login for each subscription or shard.

use std::sync::Mutex;

use health_checks::distributed::Warning;
use health_connection::{ErrorKind, RejectionPeriod, ServerError};
use health_core::BoxError;
use health_core::integration::lock;

use crate::NAME;
use crate::connection::ConnectionSource;
use crate::error::adapter_error;

/// Turns a rejected login into a warning while an open connection responds.
#[derive(Debug, Default)]
pub(crate) struct RejectedLogins(Mutex<RejectionPeriod>);

impl RejectedLogins {
    /// Converts the `result` of a call. A rejected login becomes a warning if an open connection of
    /// `source` responds.
    pub(crate) async fn judge<T>(
        &self,
        source: &ConnectionSource,
        result: Result<T, ServerError>,
    ) -> Result<T, BoxError> {
        let error = match result {
            Ok(response) => {
                *lock(&self.0) = RejectionPeriod::default();
                return Ok(response);
            }
            Err(error) => error,
        };

        let is_tolerated =
            error.is_rejected_login() && lock(&self.0).tolerates(health_connection::now());
        if is_tolerated && is_responsive(source).await {
            return Err(Box::new(Warning(error.warning(NAME))));
        }
        Err(adapter_error(error))
    }
}

/// Whether an open connection of `source` responds. The user of an adapter may lack the permission
/// to ping, and that is a response too.
pub(crate) async fn is_responsive(source: &ConnectionSource) -> bool {
    if !source.has_idle_connection() {
        return false;
    }
    let response = source.ping().await;
    matches!(
        response.as_ref().map_err(ServerError::kind),
        Ok(_) | Err(ErrorKind::Permission)
    )
}

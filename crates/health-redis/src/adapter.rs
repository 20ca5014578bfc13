//! Judges the calls of an adapter, which needs a new login for each subscription or shard.

use std::sync::Mutex;

use health_checks::distributed::Warning;
use health_connection::{ErrorKind, RejectedLogins, ServerError};
use health_core::BoxError;
use health_core::integration::util::lock;

use crate::NAME;
use crate::connection::ConnectionSource;
use crate::error::adapter_error;

/// Converts the `result` of a call. A rejected login becomes a warning if an open connection of
/// `source` responds.
pub(crate) async fn judge<T>(
    result: Result<T, ServerError>,
    source: &ConnectionSource,
    rejections: &Mutex<RejectedLogins>,
) -> Result<T, BoxError> {
    let error = match result {
        Ok(response) => {
            lock(rejections).reset();
            return Ok(response);
        }
        Err(error) => error,
    };

    if error.is_rejected_login()
        && lock(rejections).record(&error, health_connection::now())
        && is_responsive(source).await
        && let Some(warning) = lock(rejections).warning(NAME)
    {
        return Err(Box::new(Warning(warning)));
    }
    Err(adapter_error(error))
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

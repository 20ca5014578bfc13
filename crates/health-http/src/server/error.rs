//! The errors of binding an address and starting a server.

use std::io;

use health_core::integration::util::debug_as_sentence;

/// The error returned when an address cannot be parsed or bound.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum BindError {
    /// The address is malformed. The message omits it, because it may be a misplaced secret.
    #[error("invalid address to listen on; expected HOST:PORT, [IPV6]:PORT or unix:PATH")]
    #[non_exhaustive]
    Invalid {
        /// The address as given, without a user and a password.
        address: String,
    },
    /// The host name cannot be resolved.
    #[error("cannot resolve the host of {address}")]
    #[non_exhaustive]
    Unresolved {
        /// The address as given.
        address: String,
        /// The error of the lookup.
        source: io::Error,
    },
    /// Another socket is listening on the address.
    #[error("{address} is in use")]
    #[non_exhaustive]
    InUse {
        /// The address that could not be bound.
        address: String,
    },
    /// The process has no permission to listen on the address.
    #[error("no permission to listen on {address}")]
    #[non_exhaustive]
    Denied {
        /// The address that could not be bound.
        address: String,
    },
    /// The machine does not have the address.
    #[error(
        "{address} is not an address of this machine; use 0.0.0.0 or [::] to listen on all addresses"
    )]
    #[non_exhaustive]
    NotLocal {
        /// The address that could not be bound.
        address: String,
    },
    /// There is a file at the path, and it is not a socket.
    #[error("{address} exists and is not a socket")]
    #[non_exhaustive]
    NotASocket {
        /// The address that could not be bound.
        address: String,
    },
    /// This system has no Unix sockets.
    #[error("{address} is a Unix socket, which this system does not support; choose a TCP address")]
    #[non_exhaustive]
    Unsupported {
        /// The address that could not be bound.
        address: String,
    },
    /// The operating system reported another error.
    #[error("cannot listen on {address}: {error}")]
    #[non_exhaustive]
    Io {
        /// The address that could not be bound.
        address: String,
        /// The error of the operating system.
        error: io::Error,
    },
}

/// The error returned when a bound server cannot start, for example outside a tokio runtime.
#[derive(thiserror::Error)]
#[error("cannot start the server: {0}")]
pub struct ServeError(pub(crate) io::Error);

debug_as_sentence!(BindError);
debug_as_sentence!(ServeError);

impl BindError {
    pub(crate) fn from_io(address: &impl ToString, error: io::Error) -> Self {
        let address = address.to_string();
        match error.kind() {
            io::ErrorKind::AddrInUse => Self::InUse { address },
            io::ErrorKind::PermissionDenied => Self::Denied { address },
            io::ErrorKind::AddrNotAvailable => Self::NotLocal { address },
            _ => Self::Io { address, error },
        }
    }
}

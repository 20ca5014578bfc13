//! The errors of parsing and binding an address.

use std::io;

/// Why a server could not be bound.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BindError {
    /// The address is malformed.
    #[error("`{address}` is not an address; write HOST:PORT, [IPV6]:PORT or unix:PATH")]
    Invalid {
        /// The address as given.
        address: String,
    },
    /// The host name has no address.
    #[error("the host of {address} is unknown")]
    Unresolved {
        /// The address as given.
        address: String,
        /// The error of the lookup.
        source: io::Error,
    },
    /// Another socket listens there.
    #[error("{address} is in use")]
    InUse {
        /// The address.
        address: String,
    },
    /// The process may not listen there.
    #[error("no permission to listen on {address}")]
    Denied {
        /// The address.
        address: String,
    },
    /// The machine does not have the address.
    #[error("{address} is not an address of this machine; 0.0.0.0 or [::] listens on all it has")]
    NotLocal {
        /// The address.
        address: String,
    },
    /// There is a file at the path, and it is not a socket.
    #[error("{address} exists and is not a socket")]
    NotASocket {
        /// The address.
        address: String,
    },
    /// This system has no Unix sockets.
    #[error("{address} is a Unix socket, which this system does not support; choose a TCP address")]
    Unsupported {
        /// The address.
        address: String,
    },
    /// Anything else.
    #[error("cannot listen on {address}: {source}")]
    Io {
        /// The address.
        address: String,
        /// The error of the system.
        source: io::Error,
    },
}

impl BindError {
    pub(crate) fn from_io(address: &impl ToString, source: io::Error) -> Self {
        let address = address.to_string();
        match source.kind() {
            io::ErrorKind::AddrInUse => Self::InUse { address },
            io::ErrorKind::PermissionDenied => Self::Denied { address },
            io::ErrorKind::AddrNotAvailable => Self::NotLocal { address },
            _ => Self::Io { address, source },
        }
    }
}

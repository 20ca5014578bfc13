//! Binds a Unix socket. Its file is removed at the end.

use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};

use socket2::{Domain, SockAddr, Type};

use super::address::Address;
use super::error::BindError;
use super::limits::{BACKLOG, SEND_BUFFER};

/// A socket file. Dropping it removes the file, unless another socket has replaced it.
#[derive(Debug)]
pub(crate) struct SocketFile {
    path: PathBuf,
    file_id: (u64, u64),
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        if file_id(&self.path).is_ok_and(|found| found == self.file_id) {
            // The file may be gone already.
            drop(std::fs::remove_file(&self.path));
        }
    }
}

fn file_id(path: &Path) -> io::Result<(u64, u64)> {
    std::fs::symlink_metadata(path).map(|file| (file.dev(), file.ino()))
}

/// Binds and listens at a path.
pub(crate) fn bind(path: &Path) -> Result<(UnixListener, SocketFile), BindError> {
    let address = Address::Unix(path.into());
    remove_stale(path, &address)?;
    listen(path).map_err(|error| BindError::from_io(&address, error))
}

fn listen(path: &Path) -> io::Result<(UnixListener, SocketFile)> {
    let socket = socket2::Socket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.set_send_buffer_size(SEND_BUFFER)?;
    socket.bind(&SockAddr::unix(path)?)?;
    let file = SocketFile {
        path: std::path::absolute(path)?,
        file_id: file_id(path)?,
    };
    socket.listen(i32::from(BACKLOG))?;
    socket.set_nonblocking(true)?;
    Ok((socket.into(), file))
}

/// Removes the file of a socket whose process has ended.
fn remove_stale(path: &Path, address: &Address) -> Result<(), BindError> {
    match std::fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(BindError::from_io(address, error)),
        Ok(file) if !file.file_type().is_socket() => {
            return Err(BindError::NotASocket {
                address: address.to_string(),
            });
        }
        Ok(_) => {}
    }
    match UnixStream::connect(path) {
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
            std::fs::remove_file(path).map_err(|error| BindError::from_io(address, error))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            Err(BindError::from_io(address, error))
        }
        // Another process listens there, perhaps with a full queue.
        Ok(_) | Err(_) => Err(BindError::InUse {
            address: address.to_string(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use health_testkit::harness::until;

    use super::*;

    #[test]
    fn a_stale_socket_is_replaced_and_a_used_one_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("s");
        drop(UnixListener::bind(&path).unwrap());
        // A process that another test is starting keeps the listener open until its `exec`.
        until("a closed socket", || UnixStream::connect(&path).is_err());
        assert!(path.exists(), "a dead socket leaves its file");

        let (_listener, file) = bind(&path).unwrap();
        assert_matches!(bind(&path), Err(BindError::InUse { .. }));
        drop(file);
        assert!(!path.exists(), "the file goes with its socket");
    }

    #[test]
    fn a_regular_file_is_not_removed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("precious");
        std::fs::write(&path, "data").unwrap();
        assert_matches!(bind(&path), Err(BindError::NotASocket { .. }));
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "data");
    }

    #[test]
    fn a_socket_that_replaced_another_keeps_its_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("s");
        let (_listener, file) = bind(&path).unwrap();
        // Bound at another path and then renamed, so that the two cannot share an inode.
        let temporary = directory.path().join("t");
        let _successor = UnixListener::bind(&temporary).unwrap();
        std::fs::rename(&temporary, &path).unwrap();
        drop(file);
        assert!(path.exists());
    }
}

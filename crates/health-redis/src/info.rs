//! Reads what the server answers to `INFO`.

use health_connection::{DatabaseRole, ErrorKind, ServerError};
use health_core::integration::util::to_f64;
use redis::{FromRedisValue, InfoDict};

use crate::connection::ConnectionSource;

/// Queries one section of `INFO`; servers before Redis 7 accept only one at a time.
pub(crate) async fn info(
    source: &ConnectionSource,
    section: &str,
) -> Result<InfoDict, ServerError> {
    source.query(redis::cmd("INFO").arg(section)).await
}

/// Fails if `info` is that of a sentinel, which responds to `PING` even if all data servers are
/// dead.
pub(crate) fn require_data_server(info: &InfoDict) -> Result<(), ServerError> {
    if info.contains_key(&"sentinel_masters") {
        let observed = "address leads to a sentinel, which holds no data; \
            pass a `SentinelClient` or deadpool's sentinel pool instead";
        return Err(ServerError::new(ErrorKind::Specific(observed)));
    }
    Ok(())
}

/// From `INFO replication`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Replication {
    Primary { replicas: u64 },
    Replica(LinkStatus),
}

/// A replica's link to its primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkStatus {
    Up,
    /// The replica receives the whole data set.
    Synchronising,
    /// The link is down, for this many seconds if it was ever up.
    Down(Option<u64>),
}

/// From `INFO memory`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Memory {
    pub(crate) used_bytes: u64,
    /// `None` without a limit.
    pub(crate) limit_bytes: Option<u64>,
    pub(crate) eviction_policy: String,
}

impl Replication {
    pub(crate) fn role(&self) -> DatabaseRole {
        match self {
            Self::Primary { .. } => DatabaseRole::Primary,
            Self::Replica(_) => DatabaseRole::Replica,
        }
    }

    pub(crate) fn read(info: &InfoDict) -> Result<Self, ServerError> {
        let role: String = field(info, "role")?;
        match role.as_str() {
            "master" => Ok(Self::Primary {
                replicas: field(info, "connected_slaves")?,
            }),
            "slave" => Ok(Self::Replica(link(info)?)),
            _ => {
                Err(ServerError::new(ErrorKind::UnexpectedAnswer)
                    .quoting("INFO has an unknown role"))
            }
        }
    }
}

impl Memory {
    /// `None` without a limit.
    pub(crate) fn used_fraction(&self) -> Option<f64> {
        Some(to_f64(self.used_bytes) / to_f64(self.limit_bytes?))
    }

    pub(crate) fn read(info: &InfoDict) -> Result<Self, ServerError> {
        Ok(Self {
            used_bytes: field(info, "used_memory")?,
            limit_bytes: Some(field(info, "maxmemory")?).filter(|bytes| *bytes > 0),
            eviction_policy: field(info, "maxmemory_policy")?,
        })
    }
}

fn link(info: &InfoDict) -> Result<LinkStatus, ServerError> {
    let status: String = field(info, "master_link_status")?;
    if status == "up" {
        Ok(LinkStatus::Up)
    } else if info.get("master_sync_in_progress") == Some(1) {
        Ok(LinkStatus::Synchronising)
    } else {
        // The field is -1 before the first link.
        Ok(LinkStatus::Down(info.get("master_link_down_since_seconds")))
    }
}

/// A field that the section must have.
pub(crate) fn field<T: FromRedisValue>(info: &InfoDict, name: &str) -> Result<T, ServerError> {
    info.get(name).ok_or_else(|| {
        ServerError::new(ErrorKind::UnexpectedAnswer).quoting(format!("INFO has no valid {name}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replication_as_servers_write_it() {
        let up = Replication::Replica(LinkStatus::Up);
        let down = |seconds| Replication::Replica(LinkStatus::Down(seconds));
        for (text, read) in [
            (
                "# Replication\r\nrole:master\r\nconnected_slaves:2\r\n",
                Some(Replication::Primary { replicas: 2 }),
            ),
            ("role:slave\r\nmaster_link_status:up\r\n", Some(up)),
            (
                "role:slave\r\nmaster_link_status:down\r\nmaster_sync_in_progress:0\r\nmaster_link_down_since_seconds:7\r\n",
                Some(down(Some(7))),
            ),
            (
                "role:slave\r\nmaster_link_status:down\r\nmaster_link_down_since_seconds:-1\r\n",
                Some(down(None)),
            ),
            (
                "role:slave\r\nmaster_link_status:down\r\nmaster_sync_in_progress:1\r\n",
                Some(Replication::Replica(LinkStatus::Synchronising)),
            ),
            ("role:sentinel\r\n", None),
            ("role:slave\r\n", None),
            ("role:master\r\nconnected_slaves:many\r\n", None),
            ("", None),
        ] {
            assert_eq!(Replication::read(&InfoDict::new(text)).ok(), read, "{text}");
        }
    }

    #[test]
    fn memory_as_servers_write_it() {
        let memory = |limit_bytes| Memory {
            used_bytes: 7,
            limit_bytes,
            eviction_policy: "noeviction".to_owned(),
        };
        for (limit, read) in [
            ("0", Some(memory(None))),
            ("9", Some(memory(Some(9)))),
            ("-1", None),
            ("", None),
        ] {
            let text =
                format!("used_memory:7\r\nmaxmemory:{limit}\r\nmaxmemory_policy:noeviction\r\n");
            assert_eq!(Memory::read(&InfoDict::new(&text)).ok(), read, "{text}");
        }
        assert!(Memory::read(&InfoDict::new("used_memory:7\r\n")).is_err());
    }
}

//! Finds the request that a Kubernetes probe sends.

use std::fmt;

use serde_json::Value;

use super::container::{options, words};

/// The last segments of paths that usually check the dependencies of a service.
const WITH_DEPENDENCIES: [&str; 6] = [
    "health",
    "healthcheck",
    "health-check",
    "ready",
    "readyz",
    "readiness",
];
const DATABASE_CLIENTS: [&str; 10] = [
    "mariadb",
    "mariadb-admin",
    "mongo",
    "mongosh",
    "mysql",
    "mysqladmin",
    "pg_isready",
    "psql",
    "redis-cli",
    "valkey-cli",
];
/// Prefixes of hosts that mean the container itself, also as a variable such as `$(POD_IP)`.
const THIS_HOST: [&str; 8] = [
    "localhost",
    "127.",
    "0.0.0.0",
    "::1",
    "[::1]",
    "hostname",
    "HOSTNAME",
    "POD_",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ProbeRequest {
    /// The path of an HTTP request.
    Http(String),
    /// The name of a gRPC service.
    Grpc(String),
    /// The host of a database outside the container.
    Database(String),
    /// Any other command.
    Command(String),
}

impl ProbeRequest {
    /// `None` for a probe that only connects.
    pub(super) fn new(probe: &Value) -> Option<Self> {
        let (http, grpc) = (&probe["httpGet"], &probe["grpc"]);
        if http.is_object() {
            return Some(Self::http(http["path"].as_str().unwrap_or_default()));
        }
        if grpc.is_object() {
            let service = grpc["service"].as_str().unwrap_or_default();
            return Some(Self::Grpc(service.to_owned()));
        }
        let command: Vec<&str> = words(&probe["exec"]["command"]).collect();
        Self::from_command(&command)
    }

    fn http(path: &str) -> Self {
        match path.trim_end_matches('/') {
            "" => Self::Http("/".to_owned()),
            path => Self::Http(path.to_owned()),
        }
    }

    /// Returns `None` for a command that queries a database in its own container.
    fn from_command(command: &[&str]) -> Option<Self> {
        let runs = |programs: &[&str]| {
            let mut names = command.iter().filter_map(|word| word.rsplit('/').next());
            names.any(|name| programs.contains(&name))
        };
        let option = |names: &[&str]| {
            let mut options = options(command);
            let (_, value) = options.find(|(name, _)| names.contains(name))?;
            Some(value.trim_matches(['"', '\'']).to_owned())
        };
        if runs(&["grpc_health_probe"]) {
            return Some(Self::Grpc(option(&["service"]).unwrap_or_default()));
        }
        // `health probe` requests `/health` if a URL has no path.
        let is_health_probe = command.contains(&"probe");
        let default_path = if is_health_probe { "/health" } else { "/" };
        let mut words = command.iter();
        if let Some(request) = words.find_map(|word| Self::from_target(word, default_path)) {
            return Some(request);
        }
        if runs(&DATABASE_CLIENTS) {
            // A host that starts with `/` is the directory of a Unix socket.
            let host = option(&["h", "host"]).filter(|it| !it.is_empty() && !it.starts_with('/'));
            return host.filter(|it| !is_this_host(it)).map(Self::Database);
        }
        (!command.is_empty()).then(|| Self::Command(command.join(" ")))
    }

    /// The request for an argument like `http://localhost:8080/ready`, `localhost:8080/ready`,
    /// `unix:/run/node.sock:/ready` or `grpc:localhost:50051/liveness`.
    fn from_target(word: &str, default_path: &str) -> Option<Self> {
        let word = word.trim_start_matches(['"', '\'']);
        // Cuts off the rest of a script, as in `urlopen('http://localhost/ready')`.
        let end = |text: &str| {
            let mut parts = text.split(['"', '\'', '`', ')', ';', '|']);
            parts.next().unwrap_or_default().to_owned()
        };
        if let Some(server) = word.strip_prefix("grpc:") {
            let service = server.trim_start_matches('/').split_once('/');
            return Some(Self::Grpc(end(service.map_or("", |(_, service)| service))));
        }
        let path = if let Some(socket) = word.strip_prefix("unix:") {
            socket.split_once(':').map(|(_, path)| path)
        } else if let Some((scheme, rest)) = word.split_once("://") {
            if !scheme.ends_with("http") && !scheme.ends_with("https") {
                return None;
            }
            rest.find('/').and_then(|slash| rest.get(slash..))
        } else {
            let slash = word.find('/').filter(|_| is_this_host(word))?;
            word.get(slash..)
        };
        Some(Self::http(&end(path.unwrap_or(default_path))))
    }

    /// Whether the request fails if a dependency of the service is down.
    pub(super) fn includes_dependencies(&self) -> bool {
        match self {
            Self::Http(path) => {
                let path = path.split('?').next().unwrap_or_default();
                let mut parts = path.trim_end_matches('/').rsplit('/');
                // As in `/health/checks/NAME`.
                parts
                    .next()
                    .is_some_and(|it| WITH_DEPENDENCIES.contains(&it))
                    || parts
                        .next()
                        .is_some_and(|it| ["checks", "groups"].contains(&it))
            }
            Self::Grpc(service) => ["", "readiness"].contains(&service.as_str()),
            Self::Database(_) => true,
            Self::Command(_) => false,
        }
    }
}

fn is_this_host(host: &str) -> bool {
    let host = host.trim_start_matches(['$', '{', '(', '`']);
    THIS_HOST.iter().any(|it| host.starts_with(it))
}

/// Omits the text of a command, which may contain a password.
impl fmt::Display for ProbeRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Http(path) => f.write_str(path),
            Self::Grpc(service) => write!(f, "the gRPC service {service:?}"),
            Self::Database(host) => write!(f, "the database at {host}"),
            Self::Command(_) => f.write_str("a command"),
        }
    }
}

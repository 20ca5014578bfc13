//! Parses the targets on the command line.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use http::Uri;

/// Used if a URL has no path. `/` belongs to the application, which may answer 200 whatever its health.
const DEFAULT_PATH: &str = "/health";

/// The health endpoint of a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ProbeTarget {
    /// HTTP over TCP, or over a Unix socket.
    Http { url: Uri, socket: Option<PathBuf> },
    /// A service of `grpc.health.v1.Health`. The empty name means the whole server.
    Grpc { url: Uri, service: String },
}

impl FromStr for ProbeTarget {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let shown = without_secrets(text);
        if let Some(rest) = text.strip_prefix("unix:") {
            // As nginx writes it: a colon before the path of the request.
            let (socket, path) = match rest.split_once(":/") {
                Some((socket, path)) => (socket, format!("/{path}")),
                None => (rest, DEFAULT_PATH.to_owned()),
            };
            if socket.is_empty() {
                return Err(format!("`{shown}` names no socket; write unix:PATH"));
            }
            return Ok(Self::Http {
                url: url(&format!("http://localhost{path}"), shown)?,
                socket: Some(socket.into()),
            });
        }
        if let Some((kind @ ("grpc" | "grpcs"), rest)) = text.split_once(':') {
            let scheme = if kind == "grpcs" { "https" } else { "http" };
            let url = url(
                &format!("{scheme}://{}", rest.trim_start_matches('/')),
                shown,
            )?;
            if url.port().is_none() {
                return Err(format!("`{shown}` has no port; write {kind}:HOST:PORT"));
            }
            let service = url.path().trim_start_matches('/').to_owned();
            return Ok(Self::Grpc { url, service });
        }
        let (scheme, rest) = text.split_once("://").unwrap_or_default();
        if !["http", "https"].contains(&scheme) {
            return Err(format!(
                "`{shown}` is not a target; write http://HOST:PORT/PATH, https://…, unix:PATH or grpc:HOST:PORT"
            ));
        }
        let path = if rest.contains(['/', '?']) {
            ""
        } else {
            DEFAULT_PATH
        };
        Ok(Self::Http {
            url: url(&format!("{text}{path}"), shown)?,
            socket: None,
        })
    }
}

/// The part of a target that messages may show: neither the query nor a user and password.
pub(crate) fn without_secrets(text: &str) -> &str {
    let text = text.split('?').next().unwrap_or_default();
    if text.starts_with("unix:") {
        text
    } else {
        text.rsplit('@').next().unwrap_or_default()
    }
}

fn url(url: &str, shown: &str) -> Result<Uri, String> {
    let url: Uri = url
        .parse()
        .map_err(|error| format!("`{shown}` cannot be read: {error}"))?;
    let Some(authority) = url.authority().filter(|it| !it.host().is_empty()) else {
        return Err(format!("`{shown}` has no host"));
    };
    if authority.as_str().contains('@') {
        return Err("credentials in a URL are not sent; give --token-file or --header".to_owned());
    }
    // The crate `http` ignores an invalid port such as 80800, so the probe would go to port 80.
    if authority.port().is_none() && authority.as_str() != authority.host() {
        return Err(format!("`{shown}` has no valid port"));
    }
    Ok(url)
}

/// Omits the query, which may contain secrets.
impl fmt::Display for ProbeTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Http { url, .. } | Self::Grpc { url, .. }) = self;
        let authority = url.authority().map_or("", |it| it.as_str());
        let path = url.path();
        let scheme = url.scheme_str().unwrap_or_default();
        let grpc = if scheme == "https" { "grpcs" } else { "grpc" };
        match self {
            Self::Grpc { service, .. } if service.is_empty() => write!(f, "{grpc}:{authority}"),
            Self::Grpc { service, .. } => write!(f, "{grpc}:{authority}/{service}"),
            Self::Http {
                socket: Some(socket),
                ..
            } => write!(f, "unix:{}:{path}", socket.display()),
            Self::Http { .. } => {
                write!(f, "{scheme}://{authority}{path}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_are_read_and_shown_without_secrets() {
        for (text, shown) in [
            ("http://localhost:8080", "http://localhost:8080/health"),
            ("http://localhost:8080/", "http://localhost:8080/"),
            ("https://[::1]/ready?token=x", "https://[::1]/ready"),
            ("unix:/run/a.sock", "unix:/run/a.sock:/health"),
            ("unix:a.sock:/ready", "unix:a.sock:/ready"),
            ("grpc:localhost:50051", "grpc:localhost:50051"),
            ("grpcs://a:1/b", "grpcs:a:1/b"),
            ("grpc://[::1]:50051/shop.Cart", "grpc:[::1]:50051/shop.Cart"),
        ] {
            let target: ProbeTarget = text.parse().unwrap();
            assert_eq!(target.to_string(), shown, "{text}");
        }
    }

    #[test]
    fn other_texts_are_refused_with_a_remedy() {
        for (text, remedy) in [
            ("localhost:8080", "write http://"),
            ("host:80/?token=secret", "write http://"),
            ("user:secret@host", "write http://"),
            ("http://a b/?token=secret", "cannot be read"),
            ("ftp://host/", "write http://"),
            ("unix:", "write unix:PATH"),
            ("grpc:host", "write grpc:HOST:PORT"),
            ("grpc::50051", "no host"),
            ("http://a b/", "cannot be read"),
            ("http://host:80800/", "no valid port"),
            ("http://user:secret@host/", "--token-file"),
        ] {
            let error = text.parse::<ProbeTarget>().unwrap_err();
            assert!(!error.contains("secret"), "{error}");
            assert!(error.contains(remedy), "{text}: {error}");
        }
    }
}

//! Parses the targets on the command line.

use std::fmt;
use std::str::FromStr;

use health_core::integration::login;
use health_core::integration::text::trim;
use reqwest::Url;

/// Used if a URL has no path. `/` belongs to the application, which may answer 200 whatever its
/// health.
const DEFAULT_PATH: &str = "/health";

/// The health endpoint of a service.
#[derive(Debug)]
pub(crate) struct ProbeTarget {
    pub(crate) url: Url,
    pub(crate) transport: Transport,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    Tcp,
    #[cfg(unix)]
    Unix(std::path::PathBuf),
    /// The URL's path names a service of `grpc.health.v1.Health`. The empty name means the whole
    /// server.
    Grpc,
}

/// The errors omit the text, which may contain secrets.
impl FromStr for ProbeTarget {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = trim(text);
        let (url, transport) = match text.split_once(':').unwrap_or_default() {
            #[cfg(unix)]
            ("unix", rest) => {
                // As nginx writes it: a colon before the path of the request.
                let (socket, path) = match rest.split_once(":/") {
                    Some((socket, path)) => (socket, format!("/{path}")),
                    None => (rest, DEFAULT_PATH.to_owned()),
                };
                if socket.is_empty() {
                    return Err("the target names no socket; expected unix:PATH".into());
                }
                let url = parse_url(&format!("http://localhost{path}"))?;
                (url, Transport::Unix(socket.into()))
            }
            (kind @ ("grpc" | "grpcs"), rest) => {
                let rest = rest.trim_start_matches('/');
                // A URL would not keep the default port of `http` or `https`.
                if parse_url(&format!("grpc://{rest}"))?.port().is_none() {
                    return Err(format!("the target has no port; expected {kind}:HOST:PORT"));
                }
                let scheme = kind.replace("grpc", "http");
                (parse_url(&format!("{scheme}://{rest}"))?, Transport::Grpc)
            }
            ("http" | "https", rest) => {
                let mut url = parse_url(text)?;
                // The parser does not distinguish a missing path from `/`.
                let before_query = without_query(rest);
                if url.path() == "/" && !before_query.trim_start_matches('/').contains('/') {
                    url.set_path(DEFAULT_PATH);
                }
                (url, Transport::Tcp)
            }
            _ => {
                let forms = "http://HOST:PORT/PATH, https://…, unix:PATH or grpc:HOST:PORT";
                return Err(format!("invalid target; expected {forms}"));
            }
        };

        Ok(Self { url, transport })
    }
}

fn parse_url(text: &str) -> Result<Url, String> {
    // As in `http://$HOST/health` with an empty variable. The URL parser would take `health` as the
    // host.
    if text.split('/').nth(2).is_none_or(str::is_empty) {
        return Err("invalid target: empty host".into());
    }
    let url = Url::parse(text).map_err(|error| format!("invalid target: {error}"))?;
    if url.authority().contains('@') {
        return Err("credentials in a URL are not sent; use --token-file or --header".into());
    }
    if login::is_ambiguous(text) {
        return Err("invalid target: it may have credentials, which are not sent; use --token-file or --header, or write an `@` in the path as %40".into());
    }
    Ok(url)
}

/// Removes the query and the fragment of a target, which may contain secrets.
pub(crate) fn without_query(text: &str) -> &str {
    text.split(['?', '#']).next().unwrap_or_default()
}

/// Omits the query, which may contain secrets.
impl fmt::Display for ProbeTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = self.url.scheme();
        let path = self.url.path();
        match &self.transport {
            Transport::Tcp => write!(f, "{scheme}://{}{path}", self.url.authority()),
            #[cfg(unix)]
            Transport::Unix(socket) => {
                // In `unix:SOCKET?QUERY`, the query is taken for a part of the socket's path.
                let socket = socket.to_string_lossy();
                write!(f, "unix:{}:{path}", without_query(&socket))
            }
            Transport::Grpc => {
                let kind = scheme.replace("http", "grpc");
                let host = self.url.host_str().unwrap_or_default();
                let port = self.url.port_or_known_default().unwrap_or_default();
                write!(f, "{kind}:{host}:{port}{}", path.trim_end_matches('/'))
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
            ("unix:a.sock?token=x", "unix:a.sock:/health"),
            ("grpc:localhost:50051", "grpc:localhost:50051"),
            ("grpcs:a:443", "grpcs:a:443"),
            ("grpcs://a:1/b", "grpcs:a:1/b"),
            ("grpc://[::1]:50051/shop.Cart", "grpc:[::1]:50051/shop.Cart"),
        ] {
            let target: ProbeTarget = text.parse().unwrap();
            assert_eq!(target.to_string(), shown, "{text}");
        }
    }

    #[test]
    fn a_url_without_a_path_gets_the_default_one_and_keeps_its_query() {
        for (text, url) in [
            ("http://a:1?format=ietf", "http://a:1/health?format=ietf"),
            ("https://[::1]?next=/b", "https://[::1]/health?next=/b"),
            ("http://a:1#b/c", "http://a:1/health#b/c"),
            ("http://a:1/?format=ietf", "http://a:1/?format=ietf"),
            ("http://a:1/ready?verbose", "http://a:1/ready?verbose"),
        ] {
            let target: ProbeTarget = text.parse().unwrap();
            assert_eq!(target.url.as_str(), url, "{text}");
        }
    }

    #[test]
    fn other_texts_are_refused_with_a_remedy() {
        for (text, remedy) in [
            ("localhost:8080", "expected http://"),
            ("host:80/?token=secret", "expected http://"),
            ("user:secret@host", "expected http://"),
            ("http://a b/?token=secret", "invalid target"),
            ("ftp://host/", "expected http://"),
            ("unix:", "expected unix:PATH"),
            ("grpc:host", "expected grpc:HOST:PORT"),
            ("grpc::50051", "empty host"),
            ("http://", "empty host"),
            ("http:///health", "empty host"),
            ("http://user:secret?@host/", "invalid port"),
            ("http://a b/", "invalid target"),
            ("http://host:80800/", "invalid port"),
            ("http://user:secret@host/", "--token-file"),
        ] {
            let error = text.parse::<ProbeTarget>().unwrap_err();
            assert!(!error.contains("secret"), "{error}");
            assert!(error.contains(remedy), "{text}: {error}");
        }
    }
}

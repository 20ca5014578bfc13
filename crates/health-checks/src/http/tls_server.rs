//! Parses the address of a server whose certificate is checked.

use health_connection::require;
use health_core::integration::login;
use health_core::integration::text::trim;

use super::starttls::Protocol;
use crate::endpoint::Endpoint;

const FILE_ADVICE: &str = "for a file, use `CertificateCheck::from_file`";

/// A server, and how a client starts TLS with it. It holds no credentials.
#[derive(Debug)]
pub(super) struct TlsServer {
    pub(super) endpoint: Endpoint,
    pub(super) protocol: Protocol,
}

impl TlsServer {
    /// Reads `host:port`, or a URL of PostgreSQL or SMTP. The errors contain nothing of a URL.
    pub(super) fn parse(address: &str) -> Result<Self, String> {
        let Some((scheme, rest)) = trim(address).split_once("://") else {
            return Ok(Self {
                endpoint: Endpoint::parse(address)
                    .map_err(|error| format!("{error}; {FILE_ADVICE}"))?,
                protocol: Protocol::Tls,
            });
        };
        let end = rest.find(['/', '?', '#']).unwrap_or(rest.len());
        let (authority, after) = rest.split_at(end);

        let (protocol, default_port) = match &*scheme.to_ascii_lowercase() {
            "postgres" | "postgresql" => (Protocol::Postgres, 5432),
            // In lettre, `tls=required` and `tls=opportunistic` select the submission port.
            "smtp" if has_parameter(after, &["tls"]) => (Protocol::Smtp, 587),
            "smtp" => (Protocol::Smtp, 25),
            "file" => return Err(FILE_ADVICE.into()),
            _ => return Err("expected `host:port`, or a `postgres://` or `smtp://` URL".into()),
        };

        require(!after.contains('@'), login::AMBIGUOUS)?;
        // In PostgreSQL's clients, these parameters replace the URL's host and port.
        require(
            !has_parameter(after, &["host", "hostaddr", "port"]),
            "the URL names a host or a port in its query; write them as `//host:port`",
        )?;

        let server = authority.rsplit('@').next().unwrap_or_default();
        let endpoint = Endpoint::try_parse(server)
            .or_else(|| Endpoint::new(server, default_port))
            .ok_or("the URL must have one valid host, and may have a port")?;
        Ok(Self { endpoint, protocol })
    }
}

fn has_parameter(path_and_query: &str, names: &[&str]) -> bool {
    let parameters = path_and_query.split(['?', '&']).skip(1);
    parameters
        .filter_map(|parameter| parameter.split_once('='))
        .any(|(name, _)| names.contains(&name))
}

#[cfg(test)]
mod tests {
    use Protocol::{Postgres, Smtp, Tls};

    use super::*;

    #[test]
    fn only_the_protocol_the_host_and_the_port_are_kept() {
        for (address, protocol, endpoint) in [
            ("db:5432", Tls, "db:5432"),
            ("postgres://db", Postgres, "db:5432"),
            ("\u{feff}PostgreSQL://db:6432/\r\n", Postgres, "db:6432"),
            ("postgres://a:b@c@db/d?sslmode=disable", Postgres, "db:5432"),
            ("postgres://a:b%2F@[::1]/host=1", Postgres, "[::1]:5432"),
            ("smtp://mail", Smtp, "mail:25"),
            ("smtp://mail?tls=required", Smtp, "mail:587"),
            ("smtp://a:b@mail/me?tls=opportunistic", Smtp, "mail:587"),
            ("smtp://mail:25?tls=required", Smtp, "mail:25"),
            ("smtp://mail/tls=required", Smtp, "mail:25"),
            ("postgres://db?tls=required", Postgres, "db:5432"),
            ("smtp://a@b.example:c@[::1]:587?tls=1", Smtp, "[::1]:587"),
        ] {
            let server = TlsServer::parse(address).unwrap();
            assert_eq!(server.protocol, protocol, "{address}");
            assert_eq!(server.endpoint.to_string(), endpoint, "{address}");
        }
    }

    #[test]
    fn an_error_names_the_problem_and_no_part_of_a_password() {
        for (address, problem) in [
            ("mysql://a:tuna@db", "`postgres://` or `smtp://`"),
            ("a:tuna://fish@db", "`postgres://` or `smtp://`"),
            ("host=db password=tuna", "`host:port`"),
            ("postgres://a:tuna", "one valid host"),
            ("postgres://a:tuna@", "one valid host"),
            ("postgres://a:tuna@db:0", "one valid host"),
            ("postgres://a:tuna@db1:5432,db2:5432/app", "one valid host"),
            ("postgres://a:tuna@db/app?port=6432", "in its query"),
            ("postgres:///app?password=tuna&host=db", "in its query"),
            ("postgres://a:b@tuna/fish@db", "%40"),
            ("smtp://first.last:25/tuna/fish@mail", "%40"),
            ("smtp://a:tuna#fish@mail", "%40"),
        ] {
            let error = TlsServer::parse(address).unwrap_err();
            assert!(error.contains(problem), "{address}: {error}");
            assert!(!error.contains("tuna") && !error.contains("fish"));
        }
    }
}

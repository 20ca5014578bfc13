//! Sends requests with the operator's credentials, through the client of `HttpCheck`.

use std::error::Error;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use health_checks::http::client::{self, BufferedResponse};
use health_checks::tls::Tls;
use health_core::integration::text::{BYTE_ORDER_MARK, trim};
use health_core::integration::util::HumanDuration;
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue};
use reqwest::{ClientBuilder, Method, Request, Url};

use crate::clock;
use crate::files::{read_pem, read_text};
use crate::target::Transport;

pub(crate) type BoxError = Box<dyn Error + Send + Sync>;

const AGENT: &str = concat!("health/", env!("CARGO_PKG_VERSION"));
/// Enough for the report of a node with thousands of checks.
const MAX_BODY_BYTES: usize = 4 << 20;
/// The limit of the kubelet.
const MAX_REDIRECTS: u8 = 10;

/// The options of every command that sends requests.
#[derive(Default)]
pub(crate) struct ClientOptions {
    pub(crate) token_file: Option<PathBuf>,
    /// Each as `NAME: VALUE`.
    pub(crate) headers: Vec<String>,
    pub(crate) ca_file: Option<PathBuf>,
    pub(crate) insecure: bool,
    pub(crate) timeout: Option<Duration>,
}

impl ClientOptions {
    /// Reads the token and the CA file.
    pub(crate) fn build(&self, default_timeout: Duration) -> Result<Client, String> {
        let always_verifies =
            self.token_file.is_some() || !self.headers.is_empty() || self.ca_file.is_some();
        Ok(Client {
            inner: client_with(self.tls()?),
            unverified: (!always_verifies).then(|| client_with(Tls::not_verified())),
            headers: self.header_map()?,
            timeout: self.timeout.unwrap_or(default_timeout),
        })
    }

    fn tls(&self) -> Result<Tls, String> {
        match (&self.ca_file, self.insecure) {
            (Some(_), true) => Err("--ca-file and --insecure cannot be used together".into()),
            (Some(file), false) => Tls::with_roots_pem(read_pem("the file of --ca-file", file)?)
                .map_err(|error| format!("--ca-file: {error}")),
            (None, false) => Ok(Tls::default()),
            (None, true) => Ok(Tls::not_verified()),
        }
    }

    fn header_map(&self) -> Result<HeaderMap, String> {
        let mut headers = HeaderMap::new();
        for header in &self.headers {
            // The message omits the header, which may be a secret.
            let (name, value) =
                parse_header(header).ok_or("invalid header; expected --header 'NAME: VALUE'")?;
            headers.append(name, value);
        }
        if let Some(file) = &self.token_file {
            let token = read_text("the file of --token-file", file)?;
            let value =
                bearer(trim(&token)).ok_or("the file of --token-file must contain one token")?;
            if headers.insert(AUTHORIZATION, value).is_some() {
                return Err(
                    "--token-file and an Authorization header cannot be used together".into(),
                );
            }
        }
        Ok(headers)
    }
}

/// A client that follows redirects as the kubelet does.
fn client_with(tls: Tls) -> client::Client {
    let mut client = client::Client::default();
    client.tls = tls;
    client.max_redirects = MAX_REDIRECTS;
    client.same_host_only = true;
    client
}

/// Makes `builder` connect over `transport`.
fn configure(builder: ClientBuilder, transport: &Transport) -> ClientBuilder {
    let builder = builder.user_agent(AGENT);
    match transport {
        Transport::Tcp => builder,
        Transport::Grpc => builder.http2_prior_knowledge(),
        #[cfg(unix)]
        Transport::Unix(socket) => builder.unix_socket(socket.as_path()),
    }
}

fn parse_header(text: &str) -> Option<(HeaderName, HeaderValue)> {
    // `Bearer $(cat token)` has the file's mark in its middle.
    let text = text.replace(BYTE_ORDER_MARK, "");
    let (name, value) = text.split_once(':')?;
    Some((name.parse().ok()?, sensitive(trim(value))?))
}

fn bearer(token: &str) -> Option<HeaderValue> {
    sensitive(&format!("Bearer {token}")).filter(|_| !token.is_empty())
}

fn sensitive(text: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(text).ok()?;
    value.set_sensitive(true);
    Some(value)
}

/// Sends each request on a new connection, with a timeout.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    inner: client::Client,
    /// The client for `localhost` and IP addresses, unless the options require verification.
    unverified: Option<client::Client>,
    headers: HeaderMap,
    timeout: Duration,
}

impl Client {
    pub(crate) async fn get(
        &self,
        url: &Url,
        transport: &Transport,
    ) -> io::Result<BufferedResponse> {
        self.send(Request::new(Method::GET, url.clone()), transport)
            .await
    }

    /// Sends `request` with the operator's headers. A `POST` follows no redirects.
    pub(crate) async fn send(
        &self,
        mut request: Request,
        transport: &Transport,
    ) -> io::Result<BufferedResponse> {
        request.headers_mut().extend(self.headers.clone());
        let deadline = clock::now().checked_add(self.timeout);
        let deadline = deadline.ok_or_else(|| io::Error::other("--timeout is too long"))?;
        // Redirects stay on the same host, so this choice holds for all of them.
        let client = match &self.unverified {
            Some(unverified) if is_localhost_or_ip(request.url()) => unverified,
            _ => &self.inner,
        };
        let response = client.fetch(
            request,
            |builder| configure(builder, transport),
            MAX_BODY_BYTES,
            deadline,
        );
        response.await.map_err(|error| match error.kind() {
            io::ErrorKind::TimedOut => {
                let timeout = HumanDuration(self.timeout);
                io::Error::other(format!("no response within {timeout}"))
            }
            _ => error,
        })
    }
}

/// A service rarely has a certificate for `localhost` or for its pod's address, so the kubelet
/// verifies neither.
fn is_localhost_or_ip(url: &Url) -> bool {
    // The URL parser has converted the name to lowercase.
    matches!(url.domain(), None | Some("localhost" | "localhost."))
}

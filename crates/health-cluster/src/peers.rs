//! Queries the members directly, while the store does not answer.

use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::client::conn::http1;
use hyper::header::{CONNECTION, HOST};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::election::MemberId;
use crate::member::Member;

/// The path at which a member serves the state of the cluster, including its own.
const PATH: &str = "/health/cluster";
/// The maximum size of a response in bytes, enough for a few thousand members.
const MAX_RESPONSE: usize = 4 << 20;

/// Queries all members concurrently. The result is `None` for a member that does not answer within
/// `limit`.
pub(crate) async fn query_all(
    members: Vec<(MemberId, String)>,
    limit: Duration,
) -> Vec<(MemberId, Option<Member>)> {
    let answers = members.into_iter().map(async |(id, address)| {
        let answer = match timeout(limit, query(&address)).await {
            // Another process may have taken over the address.
            Ok(Ok(member)) => Some(member)
                .filter(|member| member.id == id.name && member.incarnation == id.incarnation),
            Ok(Err(error)) => {
                tracing::debug!(member = id.name, address, error, "cannot query the member");
                None
            }
            Err(_) => None,
        };
        (id, answer)
    });
    join_all(answers).await
}

/// The member that answers at `address`, as it describes itself.
async fn query(address: &str) -> Result<Member, Box<dyn Error + Send + Sync>> {
    #[derive(Deserialize)]
    struct ClusterResponse {
        id: String,
        members: Vec<Member>,
    }
    let stream = TcpStream::connect(address).await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    let request = Request::get(PATH)
        .header(HOST, address)
        .header(CONNECTION, "close")
        .body(Empty::<Bytes>::new())?;
    let answer = async move {
        let response = sender.send_request(request).await?;
        let status = response.status();
        if status != StatusCode::OK {
            return Err(format!("{PATH} answers {status}").into());
        }
        let body = Limited::new(response.into_body(), MAX_RESPONSE).collect();
        let answer: ClusterResponse = serde_json::from_slice(&body.await?.to_bytes())?;
        let mut members = answer.members.into_iter();
        let member = members.find(|member| member.id == answer.id);
        member.ok_or_else(|| "the member does not list itself".into())
    };
    // The connection ends after the response. An error of the connection also fails the request.
    let (answer, _) = tokio::join!(answer, connection);
    answer
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use health_testkit::raw;

    use super::*;

    const OK: &str = "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n";

    #[tokio::test]
    async fn only_a_member_that_describes_itself_has_answered() {
        let member = Member::missing("a".to_owned());
        let restarted = Member {
            incarnation: "2".to_owned(),
            ..member.clone()
        };
        let [member, restarted] = [member, restarted].map(|it| serde_json::to_string(&it).unwrap());
        let redirect = "HTTP/1.1 302 Found\r\nlocation: /\r\ncontent-length: 0\r\n\r\n";
        let endless = raw::serve_http(|mut stream, _| {
            let _ = stream.write_all(OK.as_bytes());
            while stream.write_all(&[b' '; 1 << 12]).is_ok() {}
        });
        for (port, answers) in [
            (
                raw::serve_text(format!(r#"{OK}{{"id":"a","members":[{member}]}}"#)),
                true,
            ),
            (
                raw::serve_text(format!(r#"{OK}{{"id":"b","members":[{member}]}}"#)),
                false,
            ),
            (
                raw::serve_text(format!(r#"{OK}{{"id":"a","members":[{restarted}]}}"#)),
                false,
            ),
            (raw::serve_text(format!("{OK}null")), false),
            (raw::serve_text(redirect), false),
            (raw::serve_text(""), false),
            (endless, false),
        ] {
            let id = MemberId {
                name: "a".to_owned(),
                incarnation: String::new(),
            };
            let address = format!("127.0.0.1:{port}");
            let answer = query_all(vec![(id, address.clone())], Duration::from_secs(30)).await;
            assert_eq!(
                answer[0].1.is_some(),
                answers,
                "{:?}",
                query(&address).await
            );
        }
    }
}

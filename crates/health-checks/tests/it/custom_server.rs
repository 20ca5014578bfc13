//! A third party's check of a server, with documented items only.

use std::error::Error;
use std::net::SocketAddr;

use health_checks::server::{self, ErrorKind, ServerError, Stage, within};
use health_core::{Check, CheckContext, CheckExt, CheckState, Outcome, async_trait};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::harness::Monitored;

struct EchoCheck(SocketAddr);

impl EchoCheck {
    async fn ping(&self, cx: &CheckContext) -> Result<Outcome, ServerError> {
        let deadline = server::deadline(cx);
        let mut stream = within(deadline, Stage::Connect, TcpStream::connect(self.0)).await??;
        within(deadline, Stage::Query, stream.write_u8(7)).await??;
        match within(deadline, Stage::Query, stream.read_u8()).await?? {
            7 => Ok(Outcome::healthy()),
            other => Err(ServerError::new(ErrorKind::UnexpectedAnswer).quoting(other)),
        }
    }
}

#[async_trait]
impl Check for EchoCheck {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        self.ping(cx)
            .await
            .unwrap_or_else(|error| error.outcome("echo"))
    }
}

#[tokio::test]
async fn a_custom_check_follows_its_server() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let check = EchoCheck(listener.local_addr().unwrap());
    let echo = tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let (mut reader, mut writer) = stream.split();
            let _ = tokio::io::copy(&mut reader, &mut writer).await;
        }
    });
    let monitored =
        Monitored::start(server::registration("echo", "an echo server", check).thresholds(1, 1));
    assert!(monitored.run_now().await.is_healthy());

    echo.abort();
    let _ = echo.await;
    // A process that another test is starting keeps the listener open until its `exec`.
    let is_refused = |state: &CheckState| state.message().contains("refused");
    let state = monitored.run_until("a closed port", is_refused).await;
    assert!(!state.is_healthy(), "{state:?}");
}

#[test]
fn a_server_error_is_a_standard_error_that_prints_as_a_sentence() {
    let error = ServerError::new(ErrorKind::Refused).quoting("its words");
    let error: Box<dyn Error> = error.with_error("the cause").into();
    assert_eq!(error.source().unwrap().to_string(), "the cause");
    let printed = format!("{error:?}");
    assert!(printed.starts_with(&error.to_string()), "{printed}");
    assert!(
        printed.contains("its words") && printed.contains("the cause"),
        "{printed}"
    );
}

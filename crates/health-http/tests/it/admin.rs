//! The files and the address of the admin service, as people save and type them.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::error::Error;
use std::fs;

use health_core::Health;
use health_http::Token;
use health_http::admin::AdminServer;
use health_testkit::authority::Authority;
use health_testkit::input::{assert_hides_key, marked, padded};
use health_testkit::log::Log;
use tempfile::NamedTempFile;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const ANN: &str = "token-of-ann-0123456789";
const BOB: &str = "token-of-bob-0123456789";

/// Everything that a program can print of `error`.
fn printed(error: &(dyn Error + 'static)) -> String {
    let chain = std::iter::successors(Some(error), |&error| error.source());
    let texts: Vec<_> = chain.map(|error| format!("{error} {error:?}")).collect();
    texts.join(" ")
}

async fn is_accepted(address: std::net::SocketAddr, token: &str) -> bool {
    let request = format!(
        "POST /commands/none HTTP/1.1\r\nhost: a\r\nauthorization: Bearer {token}\r\n\
         connection: close\r\n\r\n"
    );
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();

    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    !response.starts_with("HTTP/1.1 401")
}

#[tokio::test]
async fn a_revoked_token_stays_revoked_however_the_file_is_saved() {
    let file = NamedTempFile::new().unwrap();
    let server = AdminServer::new(&Health::new(), file.path());
    let server = server.serve("127.0.0.1:0").unwrap();
    let address = server.local_addr().tcp().unwrap();

    for (comment, has_access) in [("#", false), ("", true)] {
        let ann = format!("{comment}ann admin {ANN}");
        let bob = format!("bob admin {BOB}");
        let mut contents = marked(&format!("{ann}\r\n{bob}\r\n")).to_vec();
        contents.push(format!("\u{feff}{bob}\n\u{feff}{ann}\n").into());
        contents.push(format!("# the team\r{ann}\r{bob}\r").into());
        // A byte order mark that an editor has read as Latin-1.
        contents.push(format!("ï»¿{ann}\n{bob}").into());

        for content in contents {
            fs::write(&file, &content).unwrap();
            let text = String::from_utf8_lossy(&content);
            assert_eq!(is_accepted(address, ANN).await, has_access, "{text:?}");
            assert!(is_accepted(address, BOB).await, "{text:?}");
        }
    }
}

#[tokio::test]
async fn a_file_without_operators_is_logged_once_each_time_it_becomes_empty() {
    let log = Log::default();
    let _capture = log.capture_dispatcher();
    let warnings = || log.lines_with("the operators file grants nothing").len();
    let file = NamedTempFile::new().unwrap();
    let server = AdminServer::new(&Health::new(), file.path());
    let server = server.serve("127.0.0.1:0").unwrap();
    let address = server.local_addr().tcp().unwrap();
    assert_eq!(warnings(), 1, "{}", log.text());

    for (content, has_access, count) in [
        (String::new(), false, 1),
        (format!("ann admin {ANN}"), true, 1),
        (format!("ann admin {ANN}\nbob"), true, 1),
        (format!("# ann admin {ANN}"), false, 2),
        (String::new(), false, 2),
    ] {
        fs::write(&file, &content).unwrap();
        assert_eq!(is_accepted(address, ANN).await, has_access, "{content}");
        assert_eq!(warnings(), count, "{content}: {}", log.text());
    }
    assert!(!log.text().contains(ANN));
}

#[cfg(unix)]
#[tokio::test]
async fn a_pipe_is_logged_and_a_link_to_a_file_is_not() {
    use std::io::Write;
    use std::os::fd::AsRawFd;
    use std::process::Command;

    let content = format!("ann admin {ANN}");
    // What `<(command)` gives a program.
    let (reader, mut writer) = std::io::pipe().unwrap();
    writer.write_all(content.as_bytes()).unwrap();
    drop(writer);
    let pipe = format!("/dev/fd/{}", reader.as_raw_fd()).into();

    let directory = tempfile::tempdir().unwrap();
    let [fifo, file, link] = ["fifo", "file", "link"].map(|name| directory.path().join(name));
    health_testkit::harness::run_command(Command::new("mkfifo").arg(&fifo));
    fs::write(&file, content).unwrap();
    std::os::unix::fs::symlink(file, &link).unwrap();

    for (path, has_access) in [(pipe, false), (fifo, false), (link, true)] {
        let log = Log::default();
        let _capture = log.capture_dispatcher();
        let server = AdminServer::new(&Health::new(), &path);
        let server = server.serve("127.0.0.1:0").unwrap();
        let address = server.local_addr().tcp().unwrap();

        assert_eq!(is_accepted(address, ANN).await, has_access, "{path:?}");
        let warnings = log.lines_with("the operators file grants nothing");
        assert_eq!(warnings.len(), usize::from(!has_access), "{path:?}");
    }
}

#[tokio::test]
async fn an_unusable_key_is_explained_and_never_shown() {
    let file = NamedTempFile::new().unwrap();
    let server = || AdminServer::new(&Health::new(), file.path());
    let identity = Authority::new().issue("localhost", 60);
    let chain = &identity.certificate;
    let key = &identity.key;

    for (chain, given, role, cause) in [
        (chain, key.replace('\n', r"\n"), "the key", r"literal `\n`"),
        (chain, key.replace('\n', " "), "the key", "line breaks"),
        (chain, key.replace('\n', ""), "the key", "line breaks"),
        (chain, chain.clone(), "the key", "a certificate"),
        (key, chain.clone(), "the certificate", "a private key"),
        (
            &key.replace('\n', r"\n"),
            key.clone(),
            "the certificate",
            r"`\n`",
        ),
    ] {
        let server = server().tls(chain, given);
        assert_hides_key(&format!("{server:?}"), key);

        let text = printed(&server.serve("127.0.0.1:0").unwrap_err());
        assert_hides_key(&text, key);
        let role = format!("cannot read {role}");
        assert!(text.contains(&role) && text.contains(cause), "{text}");
    }

    for (chain, key) in marked(chain).iter().zip(marked(key)) {
        drop(server().tls(chain, key).serve("127.0.0.1:0").unwrap());
    }
}

#[tokio::test]
async fn a_secret_in_place_of_a_path_or_an_address_is_not_shown() {
    let health = Health::new();
    let server = AdminServer::new(&health, format!("ann admin {ANN}\n"));
    assert!(!format!("{server:?}").contains(ANN));
    let text = printed(&server.serve("127.0.0.1:0").unwrap_err());
    assert!(!text.contains(ANN), "{text}");

    let missing = AdminServer::new(&health, "/missing/operators").serve("127.0.0.1:0");
    assert!(printed(&missing.unwrap_err()).contains("/missing/operators"));

    let file = NamedTempFile::new().unwrap();
    for address in ["https://ann:tuna@fish/tuna@localhost", "fish@localhost:0"] {
        let refused = AdminServer::new(&health, file.path()).serve(address);
        let text = printed(&refused.unwrap_err());
        assert!(
            text.contains("HOST:PORT") && !text.contains("fish"),
            "{text}"
        );
    }
}

#[tokio::test]
async fn white_space_around_a_token_or_an_address_is_ignored() {
    let file = NamedTempFile::new().unwrap();
    let server = || AdminServer::new(&Health::new(), file.path());
    for token in padded(ANN) {
        Token::new(&token).unwrap();
    }
    for address in padded("127.0.0.1:0") {
        drop(server().serve(address).unwrap());
    }
    for host in padded("127.0.0.1") {
        drop(server().serve((host, 0)).unwrap());
    }

    assert!(Token::new(&format!("{ANN} {BOB}")).is_err());
    assert!(server().serve("127.0.0.1: 0").is_err());
}

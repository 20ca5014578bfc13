//! Stops the program of `docs/recipes/billed-streams.md` under streams that outlast its time.

use std::io::Read as _;
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

use health_testkit::server::free_port;

use crate::examples::Example;
use crate::process::{binary, ended, signal, until};

/// Requests an answer, and waits for its first byte.
fn ask(address: &str, request: &str) -> Child {
    let mut curl = Command::new("curl");
    curl.args(["-sfN", "-d", request, &format!("http://{address}/answers")]);
    let mut curl = curl.stdout(Stdio::piped()).spawn().unwrap();
    curl.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    curl
}

#[test]
fn every_record_is_stored_once_and_every_client_gets_a_last_event() {
    let address = format!("127.0.0.1:{}", free_port());
    let mut command = Command::new(binary("workers"));
    let mut service = Example::start(command.arg("billing").env("ADDRESS", &address));
    until("the port", || TcpStream::connect(&address).is_ok());

    // An answer takes a second for ten words.
    let clients = [10, 20, 900, 900, 900, 900].into_iter().enumerate();
    let clients: Vec<_> = clients
        .map(|(number, words)| {
            let request = format!("client-{number}{}", " a".repeat(words - 1));
            (number, words, ask(&address, &request))
        })
        .collect();
    let mut impatient = ask(&address, &format!("impatient{}", " a".repeat(900)));
    impatient.kill().unwrap();
    impatient.wait().unwrap();

    signal(&service.child, "TERM");
    let code = ended(&mut service.child).code();
    let log = service.output();
    assert_eq!(code, Some(0), "{log}");
    assert!(log.contains("(4 in flight)"), "{log}");
    assert_eq!(log.matches("tokens for \"impatient").count(), 1, "{log}");

    for (number, words, client) in clients {
        let output = client.wait_with_output().unwrap();
        assert!(output.status.success());
        let text = String::from_utf8(output.stdout).unwrap();
        let events: Vec<_> = text.split_terminator("\n\n").collect();
        let (last, tokens) = events.split_last().unwrap();
        let expected = if words < 900 { "done" } else { "error" };
        assert!(last.starts_with(&format!("event: {expected}")), "{last}");

        let record = format!("stored {} tokens for \"client-{number} ", tokens.len());
        assert_eq!(log.matches(&record).count(), 1, "{log}");
    }
    assert_eq!(log.matches(" tokens for ").count(), 7, "{log}");
}

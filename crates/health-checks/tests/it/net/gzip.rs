//! A body that the server compresses although the request does not ask for that.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use health_checks::http::HttpCheck;

use super::{assert_healthy, assert_unhealthy, detail, lent_client, nginx, raw, run_once};

const DOWN: &[u8] = br#"{"status":"DOWN"}"#;

fn gzip(body: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(body).unwrap();
    encoder.finish().unwrap()
}

/// Returns the URL of a server that sends `body` with this `Content-Encoding`.
fn serve(encoding: &'static str, body: Vec<u8>) -> String {
    let port = raw::serve_http(move |mut stream, _| {
        let head = format!("HTTP/1.1 200 OK\r\ncontent-encoding: {encoding}\r\n\r\n");
        let _ = stream.write_all(&[head.as_bytes(), &body].concat());
    });
    format!("http://127.0.0.1:{port}/")
}

#[tokio::test]
async fn a_compressed_body_is_judged_by_its_content() {
    let server = nginx::plain("location / { root .; gzip_static always; }");
    std::fs::write(server.directory().join("down.gz"), gzip(DOWN)).unwrap();
    let members = [gzip(&DOWN[..9]), gzip(&DOWN[9..])].concat();

    let client = lent_client::builder().build().unwrap();
    for url in [
        format!("http://127.0.0.1:{}/down", server.port),
        serve("X-GZip", gzip(DOWN)),
        serve("gzip", members),
        // The header is wrong.
        serve("gzip", DOWN.into()),
    ] {
        assert_unhealthy(&run_once(HttpCheck::new(&url)).await, "the status `DOWN`");
        let lent = HttpCheck::with_client(client.clone(), &url);
        assert_unhealthy(&run_once(lent).await, "the status `DOWN`");

        let expecting = |text| HttpCheck::new(&url).body_contains(text);
        let state = run_once(expecting(r#""status":"DOWN""#)).await;
        assert_healthy(&state);
        assert_eq!(detail(&state, "body_bytes"), DOWN.len());
        assert_unhealthy(&run_once(expecting("UP")).await, "without the expected");

        assert_healthy(&run_once(HttpCheck::new(&url).method("HEAD")).await);
    }
}

#[tokio::test]
async fn a_gzip_file_without_the_header_stays_compressed() {
    let check = HttpCheck::new(&serve("identity", gzip(DOWN)));
    assert_healthy(&run_once(check.body_contains(gzip(DOWN))).await);
}

#[tokio::test]
async fn a_huge_body_is_decompressed_up_to_the_limit() {
    let noise: String = std::iter::repeat_with(fastrand::alphanumeric)
        .take(4_000)
        .collect();

    // Only the noise exceeds the limit before it is decompressed.
    for filler in [" ".repeat(500_000), noise] {
        let url = serve("gzip", gzip(format!("first{filler}the last").as_bytes()));
        let check = || HttpCheck::new(&url).max_body_bytes(1_000);

        let state = run_once(check()).await;
        assert_healthy(&state);
        assert_eq!(detail(&state, "body_bytes"), 1_000);
        assert_eq!(detail(&state, "body_truncated"), true);

        assert_healthy(&run_once(check().body_contains("first")).await);
        let state = run_once(check().body_contains("the last")).await;
        assert_unhealthy(&state, "`max_body_bytes`");
    }
}

#[tokio::test]
async fn a_damaged_body_fails_only_an_expectation_of_the_body() {
    let whole = gzip(b"all is well");
    let without_trailer = &whole[..whole.len() - 8];

    for body in [
        whole[..5].to_vec(),
        [&whole[..10], &[0xff; 20]].concat(),
        without_trailer.to_vec(),
        [without_trailer, &[0; 8]].concat(),
    ] {
        let url = serve("gzip", body);
        assert_healthy(&run_once(HttpCheck::new(&url)).await);
        assert_healthy(&run_once(HttpCheck::new(&url).expect_status(200)).await);

        let state = run_once(HttpCheck::new(&url).body_contains("well")).await;
        assert_unhealthy(&state, "its gzip body is damaged");
    }
}

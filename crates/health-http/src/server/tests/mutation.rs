//! Generates requests: valid ones with a few seeded mutations.

use fastrand::Rng;

fn pick<'a>(random: &mut Rng, choices: &[&'a str]) -> &'a str {
    random.choice(choices).unwrap()
}

const METHODS: [&str; 12] = [
    "GET", "GET", "GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "TRACE", "CONNECT", "get",
    "G\u{0}T",
];

/// This many targets at the start of `TARGETS` are valid.
const VALID_TARGETS: usize = 14;
const TARGETS: [&str; 43] = [
    "/health",
    "/ready",
    "/live",
    "/startup",
    "/health/checks",
    "/health/checks/db",
    "/health/summary",
    "/health/history/beat",
    "/health?format=ietf",
    "/readyz?verbose&exclude=db&exclude=no%22body",
    "/health/checks/db?format=actuator",
    "/livez?format=microprofile",
    "/health?format=components&verbose",
    "/actuator/health/db",
    "/health/groups/missing",
    "/actuator/health/missing/%00",
    "/readyz?exclude=%ff%fe%00%0a&exclude=;&exclude=%zz",
    "/readyz?verbose&exclude=\u{2603}",
    "/health?format=kubernetes&format=ietf&&&==&%",
    "/metrics?x",
    // The event stream itself has no end, so it is left out.
    "/health/events/x",
    "/health/ui",
    "//health",
    "/health/",
    "/health/%2e%2e/ready",
    "/%68ealth",
    "/health/../ready",
    "/health?format=%00&verbose",
    "/health#x",
    "/health/checks/%2e",
    "/health/checks/../../etc/passwd",
    "http://node/ready",
    "http://other:99999/health",
    "https://user:pw@node/live",
    "HTTP:///ready",
    "node:80",
    "*",
    "",
    "/",
    "?",
    "health",
    "/\u{e9}\u{2603}",
    "/health\\ready",
];

const VERSIONS: [&str; 12] = [
    "HTTP/1.1",
    "HTTP/1.1",
    "HTTP/1.1",
    "HTTP/1.0",
    "HTTP/0.9",
    "HTTP/2.0",
    "HTTP/1.2",
    "HTTP/1",
    "http/1.1",
    "HTTP/11",
    "HTTPS/1.1",
    "",
];

const HEADERS: [&str; 40] = [
    "Host: node",
    "Host: other",
    "Host:",
    "Host: a b",
    "host : node",
    "Content-Length: 0",
    "Content-Length: 5",
    "Content-Length: 6",
    "Content-Length: 5, 6",
    "Content-Length: -1",
    "Content-Length: +5",
    "Content-Length: 99999999999999999999999999",
    "Content-Length: 18446744073709551615",
    "Content-Length: 0x5",
    "Transfer-Encoding: chunked",
    "Transfer-Encoding: chunked, chunked",
    "Transfer-Encoding: gzip, chunked",
    "Transfer-Encoding: identity",
    "Transfer-Encoding : chunked",
    "Connection: close",
    "Connection: keep-alive",
    "Connection: upgrade\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQAAP__",
    "Upgrade: websocket",
    "Expect: 100-continue",
    "Expect: 200-ok",
    "Accept: */*;q=NaN",
    "Accept: text/html;q=1e309, application/json",
    "Accept: text/plain;q=0.9, application/health+json;q=0.90",
    "Accept: application/vnd.spring-boot.actuator.v3+json;q=\"1\", */*;q=0",
    "Accept: ,;=/+\"\\, text/*;q=.5;q=2",
    "Accept: text/plain\r\nAccept: \u{e9}",
    "Authorization: Bearer x",
    "Authorization: Bearer",
    "Authorization: Basic \u{0}",
    "Authorization: Bearer x\r\nAuthorization: Bearer x",
    "Range: bytes=0-99999999999999999999",
    ": nameless",
    "no colon",
    " folded: line",
    "X-Null: a\u{0}b\u{7f}",
];

const BODIES: [&str; 12] = [
    "",
    "",
    "",
    "hello",
    "0\r\n\r\n",
    "5\r\nhello\r\n0\r\n\r\n",
    "5;ext=\"\r\n\"\r\nhello\r\n0\r\nTrailer: x\r\n\r\n",
    "ffffffffffffffff\r\nx",
    "fffffffffffffffff\r\nx\r\n0\r\n\r\n",
    "-1\r\nx\r\n0\r\n\r\n",
    "zz\r\n\r\n",
    "GET /live HTTP/1.1\r\nhost: node\r\n\r\n",
];

const LINE_ENDS: [&str; 8] = [
    "\r\n", "\r\n", "\r\n", "\r\n", "\n", "\r", "\n\r", "\r\n\r\n",
];

/// A request that begins as a valid one, and rarely stays one.
pub(crate) fn mutated(random: &mut Rng) -> Vec<u8> {
    let mut bytes = composed(random).into_bytes();
    // Half of the requests have no further mutations.
    for _ in 0..random.usize(..8).saturating_sub(4) {
        mutate(&mut bytes, random);
    }
    bytes
}

/// Composes a request from parts, some of which are odd.
fn composed(random: &mut Rng) -> String {
    // One part in six is odd. With more, hardly any request would have a valid first line.
    let odd = |random: &mut Rng| random.usize(..6) == 0;
    let end = if random.usize(..6) == 0 {
        pick(random, &LINE_ENDS)
    } else {
        "\r\n"
    };

    let method = if odd(random) {
        pick(random, &METHODS)
    } else {
        "GET"
    };
    let target = if odd(random) {
        pick(random, &TARGETS)
    } else {
        pick(random, &TARGETS[..VALID_TARGETS])
    };
    let version = if odd(random) {
        pick(random, &VERSIONS)
    } else {
        "HTTP/1.1"
    };
    let mut text = format!("{method} {target} {version}{end}");

    if random.usize(..8) > 0 {
        text += "Host: node";
        text += end;
    }
    if odd(random) {
        for _ in 0..=random.usize(..3) {
            text += pick(random, &HEADERS);
            text += end;
        }
    }
    if random.usize(..64) == 0 {
        for number in 0..random.usize(..300) {
            let value = "v".repeat(random.usize(..100));
            text.extend(["X-", &number.to_string(), ": ", &value, end]);
        }
    }

    text += end;
    text + pick(random, &BODIES)
}

fn mutate(bytes: &mut Vec<u8>, random: &mut Rng) {
    let at = random.usize(..=bytes.len());
    match random.usize(..8) {
        // Flips a bit.
        0 | 1 => {
            if let Some(byte) = bytes.get_mut(at) {
                *byte ^= 1 << random.usize(..8);
            }
        }
        // Replaces a byte by one that has a meaning in HTTP.
        2 => {
            if let Some(byte) = bytes.get_mut(at) {
                *byte = b"\r\n \t:/%?#\0\x7f\xff,;=09"[random.usize(..17)];
            }
        }
        // Inserts some bytes.
        3 => {
            let inserted: Vec<u8> = (0..=random.usize(..8)).map(|_| random.u8(..)).collect();
            bytes.splice(at..at, inserted);
        }
        // Inserts a long run of one byte.
        4 => {
            let length = if random.usize(..16) == 0 { 20_000 } else { 50 };
            let byte = random.u8(..);
            bytes.splice(at..at, std::iter::repeat_n(byte, random.usize(..length)));
        }
        // Removes some bytes.
        5 => {
            let end = (at + random.usize(..16)).min(bytes.len());
            bytes.drain(at..end);
        }
        // Repeats some bytes, possibly whole headers.
        6 => {
            let end = (at + random.usize(..64)).min(bytes.len());
            let again = bytes[at..end].to_vec();
            bytes.splice(at..at, again);
        }
        // Cuts the request off.
        _ => bytes.truncate(at),
    }
}

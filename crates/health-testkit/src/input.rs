//! Text in the forms in which people save and paste it.

/// `value` as `echo`, a Windows editor or a careless paste leaves it.
pub fn padded(value: &str) -> [String; 3] {
    [
        format!("{value}\n"),
        format!("\u{feff}{value}\r\n"),
        format!(" \t{value} "),
    ]
}

/// `text` with a byte order mark: in UTF-8, and in UTF-16 of both byte orders.
pub fn marked(text: &str) -> [Vec<u8>; 3] {
    let text = format!("\u{feff}{text}");
    [
        text.as_bytes().to_vec(),
        text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ]
}

/// Asserts that `text` has no line of the key in `pem`, neither as text nor as decimal bytes.
#[track_caller]
pub fn assert_hides_key(text: &str, pem: &str) {
    for line in pem.lines().filter(|line| !line.starts_with("-----")) {
        let start: String = line.chars().take(8).collect();
        let bytes = format!("{:?}", start.as_bytes());
        let bytes = bytes.trim_matches(['[', ']']);
        assert!(!text.contains(&start) && !text.contains(bytes), "{text}");
    }
}

/// Asserts that `connect` refuses each URL, and shows no piece of its password, which
/// consists of `tuna` and `fish`.
#[track_caller]
pub fn assert_refuses_urls<T, E: std::error::Error>(
    connect: impl Fn(&str) -> Result<T, E>,
    urls: &[&str],
) {
    for url in urls {
        let Err(error) = connect(url) else {
            panic!("{url} is accepted");
        };
        let text = format!("{error} {error:?}");
        assert!(
            !text.contains("tuna") && !text.contains("fish"),
            "{url}: {text}"
        );
    }
}

//! Parses the values of `--check` and `--file-check`.

use health_core::integration::text::trim;
use health_core::{CheckExt, Registration};

/// `NAME=TARGET[:critical][:live][:startup]`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CheckFlag {
    pub(crate) name: String,
    /// A URL or a path.
    pub(crate) target: String,
    critical: bool,
    live: bool,
    startup: bool,
}

impl CheckFlag {
    /// Applies the name and the options to a check.
    pub(crate) fn apply(&self, mut check: Registration) -> Registration {
        if self.critical {
            check = check.critical();
        }
        if self.live {
            check = check.live();
        }
        if self.startup {
            check = check.startup();
        }
        check.named(&self.name)
    }
}

/// A target may contain colons: only the known words at its end are options.
pub(crate) fn parse(text: &str) -> Result<CheckFlag, String> {
    const INVALID: &str = "expected NAME=PATH or NAME=URL";
    let (name, mut target) = trim(text).split_once('=').ok_or(INVALID)?;
    let mut critical = false;
    let mut live = false;
    let mut startup = false;
    while let Some((rest, word)) = target.rsplit_once(':') {
        match word {
            "critical" => critical = true,
            "live" => live = true,
            "startup" => startup = true,
            _ => break,
        }
        target = rest;
    }
    // If the name is missing and the URL's query has an `=`, the start of the URL would be taken
    // for the name, and errors would show it.
    if name.is_empty() || name.contains("://") || name.contains('@') || target.is_empty() {
        return Err(INVALID.to_owned());
    }
    Ok(CheckFlag {
        name: name.to_owned(),
        target: target.into(),
        critical,
        live,
        startup,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_the_known_words_at_the_end() {
        for (text, target, options) in [
            ("a=/x", "/x", ""),
            ("a=/x:critical:live:startup", "/x", "cls"),
            ("a=/x:startup:critical", "/x", "cs"),
            ("a=/x:critical:y", "/x:critical:y", ""),
            ("a=C:\\x:live", "C:\\x", "l"),
            ("a=tcp://b:80:critical", "tcp://b:80", "c"),
            ("a=/x:critical\n", "/x", "c"),
            ("a=/x=y", "/x=y", ""),
            ("a=critical", "critical", ""),
        ] {
            let expected = CheckFlag {
                name: "a".to_owned(),
                target: target.into(),
                critical: options.contains('c'),
                live: options.contains('l'),
                startup: options.contains('s'),
            };
            assert_eq!(parse(text), Ok(expected), "{text}");
        }
        for text in ["", "a", "=/x", "a=", "a=:critical"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}

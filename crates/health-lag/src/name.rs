//! The rules for the names of followers and leaders.

use std::sync::Arc;

use health_core::integration::text::trim;
use health_core::integration::util::Redaction;

use crate::error::LagError;

/// The longest name of a follower or leader, in bytes.
const MAX_NAME: usize = 60;

/// Checks the name of a follower or leader.
pub(crate) fn validate_name(name: &str, redaction: &Redaction) -> Result<Arc<str>, LagError> {
    let name = trim(name);
    if name.is_empty() || name.len() > MAX_NAME || !name.chars().all(is_allowed) {
        let start = redaction.text(name).chars().take(MAX_NAME).collect();
        return Err(LagError::Name(start));
    }
    Ok(Arc::from(name))
}

/// Whether a name may have this character.
fn is_allowed(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '-' | '_' | '.' | ':')
}

/// The name with allowed characters only, and not too long.
pub(crate) fn valid_name(name: &str) -> String {
    let chars = trim(name)
        .chars()
        .map(|c| if is_allowed(c) { c } else { '_' });
    chars.take(MAX_NAME).collect()
}

/// The [key](crate::Alert::key) of an alert. No name contains a slash.
pub(crate) fn alert_key(leader: Option<&str>, follower: Option<&str>) -> Arc<str> {
    let names: Vec<_> = leader.into_iter().chain(follower).collect();
    names.join("/").into()
}

/// The name for the follower of a source, if another follower has its valid `name`.
pub(crate) fn numbered_name(name: &str, source: usize) -> String {
    let suffix = format!(":{source}");
    let start: String = name.chars().take(MAX_NAME - suffix.len()).collect();
    start + &suffix
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_validated() {
        for (name, allowed) in [
            ("standby-1", true),
            ("10.0.0.7:5432", true),
            ("", false),
            ("a b", false),
            ("é", false),
            (&"x".repeat(60), true),
            (&"x".repeat(61), false),
        ] {
            let validated = validate_name(name, &Redaction::default());
            assert_eq!(validated.is_ok(), allowed, "{name}");
        }
    }

    #[test]
    fn a_numbered_name_is_not_too_long() {
        assert_eq!(numbered_name("b", 2), "b:2");
        assert_eq!(numbered_name(&"x".repeat(60), 12), "x".repeat(57) + ":12");
    }

    #[test]
    fn names_are_made_valid() {
        for (name, expected) in [
            ("10.0.0.7:6379", "10.0.0.7:6379"),
            ("[::1]:6379", "_::1_:6379"),
            ("standby\n", "standby"),
            ("my standby", "my_standby"),
            ("é", "_"),
            (&"x".repeat(99), &"x".repeat(60)),
        ] {
            assert_eq!(valid_name(name), expected);
        }
    }
}

//! Parses the heads of an audit log, for the `health` command and for the admin service.

use std::str::FromStr;

use serde::{Deserialize, Deserializer, de};

/// The hexadecimal digits of an HMAC-SHA256.
const MAC_DIGITS: usize = 64;

/// The heads that an operator has taken from the members' logs: the number of each entry, and its
/// MAC in lowercase.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heads(pub Vec<(u64, String)>);

/// Parses one or more `NUMBER:MAC`, separated by commas or white space.
impl FromStr for Heads {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        const EXPECTED: &str = "expected NUMBER:MAC with 64 hexadecimal digits, as members log it";
        // Each file that the list was made from may begin with a byte order mark.
        let items = text.split(|c: char| c.is_whitespace() || matches!(c, ',' | '\u{feff}'));

        let mut heads = Vec::new();
        for (item, position) in items.filter(|item| !item.is_empty()).zip(1_usize..) {
            let head = parse_head(item);
            heads.push(head.ok_or_else(|| format!("head {position} is invalid; {EXPECTED}"))?);
        }
        if heads.is_empty() {
            return Err(format!("the list of heads is empty; {EXPECTED}"));
        }
        Ok(Self(heads))
    }
}

impl<'de> Deserialize<'de> for Heads {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        String::deserialize(from)?
            .parse()
            .map_err(de::Error::custom)
    }
}

fn parse_head(text: &str) -> Option<(u64, String)> {
    let (number, mac) = text.split_once(':')?;
    let number = number.parse().ok().filter(|number| *number > 0)?;
    let is_mac = mac.len() == MAC_DIGITS && mac.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_mac.then(|| (number, mac.to_ascii_lowercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heads_are_whole_and_separated_by_commas_or_white_space() {
        let mac = "0f".repeat(32);
        for (text, expected) in [
            ("7:#", Ok(&[7][..])),
            ("7:#,8:#", Ok(&[7, 8])),
            ("\u{feff} 7:#, 08:#\r\n9:#\t7:#,\n", Ok(&[7, 8, 9, 7])),
            (" ,\n", Err("the list of heads is empty")),
            ("7:# 8:#0", Err("head 2 is invalid")),
            ("7:0f", Err("head 1 is invalid")),
            ("7:#;8:#", Err("head 1 is invalid")),
            ("7: #", Err("head 1 is invalid")),
            ("0:#", Err("head 1 is invalid")),
            ("head=7:#", Err("head 1 is invalid")),
        ] {
            for written in [&mac, &mac.to_uppercase()] {
                let parsed = text.replace('#', written).parse::<Heads>();
                match expected {
                    Ok(numbers) => {
                        let heads = numbers.iter().map(|number| (*number, mac.clone()));
                        assert_eq!(parsed, Ok(Heads(heads.collect())), "{text}");
                    }
                    Err(start) => assert!(parsed.unwrap_err().starts_with(start), "{text}"),
                }
            }
        }
        assert!(format!("7:{}", "g".repeat(64)).parse::<Heads>().is_err());
    }
}

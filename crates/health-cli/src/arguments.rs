//! Reads the command line.
//!
//! No error repeats a value. Any value may be a secret, if only because a quote is missing.

use std::fmt::Display;
use std::str::FromStr;
use std::time::Duration;

use health_core::integration::duration::parse_flag;
use health_core::integration::text::trim;
use lexopt::prelude::*;
use serde_json::Number;

use crate::admin::{AdminOptions, AdminRequest};
use crate::http_client::{BoxError, ClientOptions};
use crate::probe::ProbeOptions;
use crate::target::ProbeTarget;
use crate::watch::WatchedNode;

pub(crate) const HELP: &str = "\
Usage: health probe TARGET [--wait 60s] [OPTIONS]
       health watch TARGET... [OPTIONS]
       health members URL
       health maintenance on|off URL [--member ID] [--reason TEXT] [--for 30m]
                                     [--force]
       health step-down URL
       health config get|history URL NAME
       health config set URL NAME FILE [--expected VERSION] [--watch 60s]
                                       [--threshold 0.5]
       health config rollback URL NAME VERSION
       health audit show URL
       health audit verify URL [--head 'NUMBER:MAC ...']

  probe   sends one request; exit code 0 if the service passes, 1 if not
            --wait TIME     retry for this long, until the service passes
  watch   shows nodes, and the checks that fail, until Ctrl-C; a line for each
          change if the output is not a terminal

URL is the admin service of any member: http://, https:// or unix:SOCKET. These
commands take OPTIONS, wait for the effect, and print a table or --json. Exit
code 0 if done, 1 if refused or failed.
  --member ID             the target [default: the member at URL]
  --force                 even if no member stays ready, or the store is down
  --expected VERSION      refuse unless this version is active
  --watch TIME            roll back if, within this time, a check fails on more
                          than the share --threshold of the members; waits for
                          the verdict, and exits with 1 after a rollback
  --head LIST             the heads in the members' logs, separated by commas or
                          white space; may be repeated; detects a cut-off end

TARGET is one of
  http://HOST:PORT/PATH   or https://; without a path, /health
  unix:SOCKET[:/PATH]     HTTP over a Unix socket
  grpc:HOST:PORT[/NAME]   grpc.health.v1.Health; grpcs: with TLS

OPTIONS
  --timeout TIME          how long a response may take [probe: 1s, watch: 2s]
  --token-file FILE       send the bearer token in this file
  --header 'NAME: VALUE'  send this header; may be repeated
  --ca-file FILE          trust these PEM certificates instead of the system's
  --insecure              accept any certificate; this is the default for
                          localhost and IP addresses, unless --token-file,
                          --header or --ca-file is given

TIME is a number of seconds, or has units, such as 500ms, 30m or '1h 30m'.

Exit code 2: the command line is wrong, or a file is unreadable or too large.
";

#[derive(Debug)]
pub(crate) enum Command {
    /// Print this text.
    Print(String),
    Probe(ProbeOptions),
    Admin(AdminRequest),
    /// Show these nodes.
    Watch(Vec<WatchedNode>),
}

/// The options of all commands.
#[derive(Default)]
struct Options {
    client: ClientOptions,
    admin: AdminOptions,
    wait: Option<Duration>,
}

pub(crate) fn parse(parser: lexopt::Parser) -> Result<Command, String> {
    parse_arguments(parser).map_err(describe)
}

fn parse_arguments(mut parser: lexopt::Parser) -> Result<Command, lexopt::Error> {
    let mut words = Vec::new();
    let mut options = Options::default();

    while let Some(argument) = parser.next()? {
        match argument {
            Long("help") | Short('h') => return Ok(Command::Print(HELP.to_owned())),
            Long("version") | Short('V') => {
                let version = concat!("health ", env!("CARGO_PKG_VERSION"), "\n");
                return Ok(Command::Print(version.to_owned()));
            }
            Long(name) => {
                let name = name.to_owned();
                options.set(&name, &mut parser)?;
            }
            Value(word) => words.push(word.string()?),
            Short(_) => return Err(argument.unexpected()),
        }
    }

    let (command, operands) = words.split_first().ok_or("expected a command")?;
    build_command(command, operands, options)
}

impl Options {
    /// Sets the option called `name`, and takes its value from `parser`.
    fn set(&mut self, name: &str, parser: &mut lexopt::Parser) -> Result<(), lexopt::Error> {
        let client = &mut self.client;
        let admin = &mut self.admin;
        match name {
            "token-file" => client.token_file = Some(parser.value()?.into()),
            "header" => client.headers.push(value(name, parser, String::from_str)?),
            "ca-file" => client.ca_file = Some(parser.value()?.into()),
            "insecure" => client.insecure = true,
            "timeout" => client.timeout = Some(value(name, parser, parse_flag)?),
            "wait" => self.wait = Some(value(name, parser, parse_flag)?),
            "json" => admin.json = true,
            "member" => admin.set(name, trim(&value(name, parser, String::from_str)?)),
            "reason" => admin.set(name, value(name, parser, String::from_str)?),
            "for" => admin.set("for_ms", value(name, parser, milliseconds)?),
            "force" => admin.set(name, true),
            "expected" => admin.set(name, value(name, parser, u64::from_str)?),
            "watch" => admin.set("watch_ms", value(name, parser, milliseconds)?),
            "threshold" => admin.set(name, value(name, parser, Number::from_str)?),
            "head" => value(name, parser, |heads| admin.add_heads(heads))?,
            _ => return Err(Long(name).unexpected()),
        }
        Ok(())
    }
}

/// Takes the value of the option called `name` from `parser`, and parses it.
fn value<T, E: Display>(
    name: &str,
    parser: &mut lexopt::Parser,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> Result<T, lexopt::Error> {
    let value = parser.value()?;
    let Some(text) = value.to_str() else {
        return Err(format!("the value of --{name} is not UTF-8").into());
    };
    parse(text).map_err(|error| format!("invalid value of --{name}: {error}").into())
}

fn milliseconds(text: &str) -> Result<u64, BoxError> {
    match u64::try_from(parse_flag(text)?.as_millis()) {
        Ok(milliseconds @ 1..) => Ok(milliseconds),
        _ => Err("the duration is zero or too long".into()),
    }
}

/// Describes `error` without the argument that lexopt would quote.
fn describe(error: lexopt::Error) -> String {
    use lexopt::Error;
    match error {
        Error::MissingValue { .. } | Error::Custom(_) => error.to_string(),
        Error::UnexpectedOption(ref option) if is_option_name(option) => error.to_string(),
        Error::UnexpectedOption(_) => {
            "invalid option; an option and its value must be separate arguments".to_owned()
        }
        Error::UnexpectedValue { option, .. } => format!("{option} takes no value"),
        Error::NonUnicodeValue(_) => "an argument is not UTF-8".to_owned(),
        Error::UnexpectedArgument(_) | Error::ParsingFailed { .. } => "invalid argument".to_owned(),
    }
}

/// Whether `text` may be a misspelt option. A token or a key can begin with hyphens too.
fn is_option_name(text: &str) -> bool {
    const MAX_BYTES: usize = 16;
    let is_short = text.len() == "-x".len();
    let is_word = text.chars().all(|c| c.is_ascii_lowercase() || c == '-');
    is_short || is_word && text.len() <= MAX_BYTES
}

/// Builds `command`, and rejects the operands and options that it does not take.
fn build_command(
    command: &str,
    operands: &[String],
    options: Options,
) -> Result<Command, lexopt::Error> {
    let Options {
        client,
        admin,
        wait,
    } = options;
    match (command, operands) {
        ("members" | "maintenance" | "step-down" | "config" | "audit", _) if wait.is_none() => {
            let request = AdminRequest::new(command, operands, admin, &client);
            request.map(Command::Admin).map_err(lexopt::Error::Custom)
        }
        ("probe" | "watch", _) if admin != AdminOptions::default() => {
            Err(format!("{command} does not take the options of the admin commands").into())
        }
        ("probe", [target]) => Ok(Command::Probe(ProbeOptions {
            target: ProbeTarget::from_str(target)?,
            client: client.build(Duration::from_secs(1))?,
            wait: wait.unwrap_or_default(),
        })),
        ("probe", _) => Err("probe takes exactly one target".into()),
        _ if wait.is_some() => Err("only probe takes --wait".into()),
        ("watch", [_, ..]) => {
            let client = client.build(Duration::from_secs(2))?;
            let nodes = operands
                .iter()
                .map(|target| WatchedNode::new(target, client.clone()));
            Ok(Command::Watch(nodes.collect::<Result<_, _>>()?))
        }
        ("watch", []) => Err("watch takes at least one target".into()),
        // The message omits the word, which may be a URL with credentials.
        _ => Err("unknown command".into()),
    }
}

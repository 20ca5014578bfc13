//! Reads the command line.

use std::str::FromStr;
use std::time::Duration;

use health_core::integration::duration::parse_flag;
use health_core::integration::text::trim;
use lexopt::prelude::*;

use crate::admin::{AdminOptions, AdminRequest};
use crate::http_client::ClientOptions;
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

Exit code 2: the command line is wrong, or a file cannot be read.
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

pub(crate) fn parse(mut parser: lexopt::Parser) -> Result<Command, lexopt::Error> {
    let mut command = None;
    let mut operands: Vec<String> = Vec::new();
    let mut client = ClientOptions::default();
    let mut admin = AdminOptions::default();
    let mut wait = None;

    while let Some(argument) = parser.next()? {
        match argument {
            Long("help") | Short('h') => return Ok(Command::Print(HELP.to_owned())),
            Long("version") | Short('V') => {
                let version = concat!("health ", env!("CARGO_PKG_VERSION"), "\n");
                return Ok(Command::Print(version.to_owned()));
            }
            Long("token-file") => client.token_file = Some(parser.value()?.into()),
            Long("header") => client.headers.push(parser.value()?.string()?),
            Long("ca-file") => client.ca_file = Some(parser.value()?.into()),
            Long("insecure") => client.insecure = true,
            Long("timeout") => client.timeout = Some(duration(&mut parser)?),
            Long("wait") => wait = Some(duration(&mut parser)?),
            Long("json") => admin.json = true,
            Long("member") => admin.set("member", trim(&parser.value()?.string()?)),
            Long("reason") => admin.set("reason", parser.value()?.string()?),
            Long("for") => admin.set("for_ms", milliseconds(&mut parser)?),
            Long("force") => admin.set("force", true),
            Long("expected") => admin.set("expected", parser.value()?.parse::<u64>()?),
            Long("watch") => admin.set("watch_ms", milliseconds(&mut parser)?),
            Long("threshold") => {
                admin.set("threshold", parser.value()?.parse::<serde_json::Number>()?);
            }
            Long("head") => admin.add_heads(&parser.value()?.string()?)?,
            Value(value) if command.is_none() => command = Some(value.string()?),
            Value(value) => operands.push(value.string()?),
            _ => return Err(argument.unexpected()),
        }
    }

    let Some(command) = command else {
        return Err("expected a command".into());
    };
    build_command(&command, &operands, &client, admin, wait)
}

/// Builds `command`, and rejects the operands and options that it does not take.
fn build_command(
    command: &str,
    operands: &[String],
    client: &ClientOptions,
    admin: AdminOptions,
    wait: Option<Duration>,
) -> Result<Command, lexopt::Error> {
    match (command, operands) {
        ("members" | "maintenance" | "step-down" | "config" | "audit", _) if wait.is_none() => {
            let request = AdminRequest::new(command, operands, admin, client);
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

fn milliseconds(parser: &mut lexopt::Parser) -> Result<u64, lexopt::Error> {
    match u64::try_from(duration(parser)?.as_millis()) {
        Ok(milliseconds @ 1..) => Ok(milliseconds),
        _ => Err("the duration is zero or too long".into()),
    }
}

fn duration(parser: &mut lexopt::Parser) -> Result<Duration, lexopt::Error> {
    parser.value()?.parse_with(parse_flag)
}

//! Runs `lag_replay` on a real trace, on traces of other programs, and on invalid ones.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{ErrorKind, Read, Write};
use std::process::{Command, Output, Stdio};

use crate::process::binary;

mod report;

const TRACE: &str = include_str!("../../../health-lag/tests/data/pg_replication_lag.csv");

fn replay(arguments: &[&str], input: &[u8]) -> Output {
    let mut child = Command::new(binary("lag_replay"))
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = child.stdin.take().unwrap();
    std::thread::scope(|scope| {
        // The program may end before it has read all input.
        scope.spawn(move || stdin.write_all(input));
        child.wait_with_output().unwrap()
    })
}

type Rows = Vec<BTreeMap<String, String>>;

/// The rows, each by the names of the columns.
fn rows(output: &[u8]) -> Rows {
    let mut reader = csv::Reader::from_reader(output);
    reader.deserialize().map(Result::unwrap).collect()
}

fn good(arguments: &[&str], input: &str) -> Rows {
    let output = replay(arguments, input.as_bytes());
    let complaint = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{complaint}");
    assert_eq!(complaint, "");
    rows(&output.stdout)
}

/// Runs a replay that fails. Returns the exit code, the error and the rows.
fn bad(arguments: &[&str], input: &[u8]) -> (i32, String, Rows) {
    let output = replay(arguments, input);
    let complaint = String::from_utf8(output.stderr).unwrap();
    (
        output.status.code().unwrap(),
        complaint,
        rows(&output.stdout),
    )
}

fn number(row: &BTreeMap<String, String>, column: &str) -> f64 {
    row[column].parse().unwrap()
}

#[test]
fn a_real_trace_has_a_status_for_each_row() {
    let traced = rows(TRACE.as_bytes());
    let replayed = good(&["--horizon", "10,30"], TRACE);
    assert_eq!(replayed.len(), traced.len());

    let mut stalled = Vec::new();
    let mut alerts = Vec::new();
    for (row, traced) in replayed.iter().zip(&traced) {
        assert_eq!(row["t_secs"], traced["t_secs"]);
        let off = number(row, "lag_secs") - number(traced, "lag_secs");
        assert!(off.abs() < 0.02, "{row:?}");
        for horizon in ["10", "30"] {
            let of = |name: &str| number(row, &format!("{name}_{horizon}"));
            assert!(0.0 <= of("lo") && of("lo") <= of("forecast") && of("forecast") <= of("hi"));
        }
        if row["conditions"] == "stalled" {
            stalled.push(number(row, "t_secs"));
        }
        if !row["alerts"].is_empty() {
            alerts.push(row["alerts"].as_str());
        }
    }

    assert!(!replayed[0].contains_key("forecast_60"));
    // The last progress before the pause is at 150.495 s.
    assert!((180.495..=181.495).contains(&stalled[0]), "{}", stalled[0]);

    let critical = replayed
        .iter()
        .find(|row| row["level"] == "critical")
        .unwrap();
    let predicted = replayed
        .iter()
        .find(|row| row["alerts"].contains("predicted_breach:firing"))
        .unwrap();
    let ahead = number(critical, "t_secs") - number(predicted, "t_secs");
    assert!((20.0..31.0).contains(&ahead), "{ahead}: {alerts:?}");
    let first = number(predicted, "breach_in_secs");
    assert!((first - ahead).abs() < 10.0, "{first} and {ahead}");
    assert_eq!(critical["breach_in_secs"], "0.0000");
    assert!(critical["alerts"].contains("lag:firing"), "{critical:?}");

    let all = alerts.join(" ");
    for word in ["stalled:firing", "stalled:resolved", "lag:resolved"] {
        assert!(all.contains(word), "{word}: {all}");
    }
}

#[test]
fn traces_of_other_programs_are_read() {
    let plain = "t_secs,leader_pos,applied_pos\n0,100,100\n10,200,150\n";
    let expected = good(&[], plain);
    assert_eq!(expected[1]["lag_secs"], "5.0000");

    for (case, text) in [
        ("crlf", plain.replace('\n', "\r\n")),
        ("cr", plain.replace('\n', "\r")),
        ("cr and a further column", plain.replace('\n', ",note\r")),
        ("mark", format!("\u{feff}{plain}")),
        ("mark and an empty line", format!("\u{feff}\r\n{plain}")),
        ("no last line end", plain.trim_end().to_owned()),
        (
            "quoted, further columns, another order",
            "note,\"applied_pos\",t_secs,leader_pos\n\"a, \"\"b\"\"\nc\",100,0,\"100\"\n,150,10,200\n".to_owned(),
        ),
        ("fractions", "t_secs,leader_pos,applied_pos\n0,100.9,100.1\n10,200.0,150.5\n".to_owned()),
        ("spaces and blank lines", "t_secs , leader_pos, applied_pos\n\n 0, 100 ,100\n\n10,200,150\n\n".to_owned()),
    ] {
        let found = good(&[], &text);
        for (found, expected) in found.iter().zip(&expected) {
            for column in ["t_secs", "lag_secs", "level"] {
                assert_eq!(found[column], expected[column], "{case}");
            }
        }
        assert_eq!(found.len(), 2, "{case}");
    }

    let marked = format!("\u{feff}{plain}");
    let utf16: Vec<_> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(rows(&replay(&[], &utf16).stdout), expected);

    assert_eq!(good(&[], "t_secs,leader_pos,applied_pos\n").len(), 0);
    let most = u64::MAX;
    let far = format!("t_secs,leader_pos,applied_pos\n0,{most},0\n1e9,{most},{most}\n");
    assert_eq!(good(&[], &far)[1]["lag_secs"], "0.0000");
}

#[test]
fn an_invalid_row_ends_the_replay_after_the_rows_before_it() {
    let head = "t_secs,leader_pos,applied_pos\n0,10,10\n1,20,20\n";
    for (row, word) in [
        ("2,x,30", "leader_pos \"x\""),
        ("2,-1,30", "leader_pos"),
        ("2,30,NaN", "applied_pos"),
        ("2,30,inf", "applied_pos"),
        ("2,99999999999999999999,30", "leader_pos"),
        ("2,1e30,30", "leader_pos"),
        ("2,\"30,30", "leader_pos"),
        ("nan,30,30", "t_secs"),
        ("inf,30,30", "t_secs"),
        ("2,30", "too few fields"),
        ("2,5,30,30", "4 fields, but the header has 3"),
        ("1,30,30", "out of order"),
        ("0.5,30,30", "out of order"),
        ("-7,30,30", "out of order"),
        ("1e300,30,30", "too far"),
        ("2,\u{fffd},30", "leader_pos"),
    ] {
        let text = format!("{head}{row}\n3,40,40\n");
        let (code, complaint, rows) = bad(&[], text.as_bytes());
        assert_eq!((code, rows.len()), (1, 2), "{row}");
        assert!(
            complaint.contains("line 4") && complaint.contains(word),
            "{complaint}"
        );
        assert!(complaint.contains("--skip-bad"), "{complaint}");

        let (code, complaint, rows) = bad(&["--skip-bad"], text.as_bytes());
        assert_eq!((code, rows.len()), (0, 3), "{row}");
        assert!(
            complaint.contains("line 4") && complaint.contains("1 bad row"),
            "{complaint}"
        );
        let clean = good(&[], &format!("{head}3,40,40\n"));
        assert_eq!(rows, clean, "a skipped row changes nothing");
    }

    // With all line endings, and with empty lines.
    let noted = head.replace("applied_pos", "applied_pos,note");
    for (text, line) in [
        ("2,x,30\n".replace('\n', "\r\n"), 4),
        ("\n\n2,x,30\n".to_owned(), 6),
        ("2,20,20,\"a\rb\"\r3,x,30\r".to_owned(), 6),
        ("\r\n2,20,20,\"a\r\nb\"\r\n3,x,30".to_owned(), 7),
        ("9999999999999,30,30\n".to_owned(), 4),
    ] {
        let (code, complaint, _) = bad(&[], format!("{noted}{text}").as_bytes());
        assert_eq!(code, 1, "{text:?}");
        let line = format!("line {line}: ");
        assert!(complaint.contains(&line), "{text:?}: {complaint}");
    }

    let raw = [head.as_bytes(), b"2,\xff\xfe,30\n3,40,40\n"].concat();
    assert_eq!(bad(&["--skip-bad"], &raw).2.len(), 3);
}

#[test]
fn an_unclosed_quote_affects_only_its_own_row() {
    let head = "t_secs,leader_pos,applied_pos,note\n0,10,10,\"a\nb\"\n";
    for (row, line) in [
        ("\"1,20,20,", 4),
        ("1,\"20,20,", 4),
        ("\"1,20,20,\n2,\"30,30,", 5),
    ] {
        let text = format!("{head}{row}\n3,40,40,\"c\"\n4,50,50,d\n");
        let (code, complaint, rows) = bad(&["--skip-bad"], text.as_bytes());
        assert_eq!((code, rows.len()), (0, 3), "{row}: {complaint}");
        let line = format!("line {line}: ");
        assert!(complaint.contains(&line), "{row}: {complaint}");
    }

    // In an unused column it does not matter.
    let text = format!("{head}1,20,20,\"c\n2,30,30,d\n");
    assert_eq!(good(&[], &text).len(), 3);
}

#[test]
fn an_endless_line_is_skipped() {
    let long = "x".repeat(10_000_000);
    let text = format!("t_secs,leader_pos,applied_pos,note\n0,1,1,{long}\n{long}\n2,3,3\n");
    let (code, complaint, rows) = bad(&["--skip-bad"], text.as_bytes());
    assert_eq!((code, rows.len()), (0, 2), "{complaint}");
    assert!(complaint.len() < 500 && complaint.contains("line 3: "));

    let endless = format!("t_secs,leader_pos,applied_pos\n0,1,1\n{long}{long}\n2,3,3\n");
    let (code, complaint, rows) = bad(&["--skip-bad"], endless.as_bytes());
    assert_eq!((code, rows.len()), (0, 2), "{complaint}");
    assert!(
        complaint.contains("line 3: the row is longer"),
        "{complaint}"
    );
}

#[test]
fn many_invalid_rows_are_counted_but_not_all_listed() {
    let text = format!("t_secs,leader_pos,applied_pos\n{}", "x,1,1\n".repeat(5_000));
    let (code, complaint, rows) = bad(&["--skip-bad"], text.as_bytes());
    assert_eq!((code, rows.len()), (0, 0));
    assert!(complaint.contains("5000 bad rows"), "{complaint}");
    assert!(complaint.lines().count() < 20);
}

#[test]
fn other_input_is_an_error() {
    for (input, word) in [
        ("", "empty"),
        ("\n\n", "empty"),
        ("0,10,10\n1,20,20\n", "\"t_secs\""),
        ("t_secs,leader_pos\n0,10\n", "\"applied_pos\""),
        ("\nt_secs;leader_pos;applied_pos\n", "line 2: "),
    ] {
        let (code, complaint, rows) = bad(&["--skip-bad"], input.as_bytes());
        assert_eq!((code, rows.len()), (1, 0), "{input:?}");
        assert!(complaint.contains(word), "{complaint}");
    }
}

#[test]
fn conditions_and_levels_of_synthetic_traces() {
    let trace = |rows: &mut dyn Iterator<Item = (u64, u64, u64)>| {
        let rows = rows.map(|(time, leader, applied)| format!("{time},{leader},{applied}\n"));
        format!(
            "t_secs,leader_pos,applied_pos\n{}",
            rows.collect::<String>()
        )
    };

    let ahead = good(&[], &trace(&mut (0..5).map(|t| (t, 100 + t, 150))));
    assert_eq!(ahead[0]["conditions"], "follower_ahead");
    let nothing = [
        "lag_secs",
        "forecast_60",
        "breach_in_secs",
        "catch_up_in_secs",
    ];
    assert!(
        nothing.iter().all(|column| ahead[4][*column].is_empty()),
        "{:?}",
        ahead[4]
    );

    let back = trace(&mut (0..10).map(|t| {
        (
            t,
            if t < 5 { 1_000 + t } else { t },
            if t < 5 { 1_000 } else { t },
        )
    }));
    let back = good(&[], &back);
    assert_eq!(back[4]["conditions"], "");
    assert_eq!(back[5]["conditions"], "reset");
    assert_eq!(back[9]["conditions"], "");

    let silent = trace(&mut (0..10).chain(60..70).map(|t| (t, t, t)));
    let silent = good(&[], &silent);
    assert_eq!(silent[10]["conditions"], "no_data");
    assert_eq!(silent[10]["alerts"], "no_data:firing");
    assert_eq!(silent[11]["conditions"], "");

    let stop = trace(&mut (0..40).map(|t| (t, 100 * t, 100 * t.min(10))));
    let limit = good(&["--threshold", "10", "--horizon", "5"], &stop);
    assert_eq!(limit[20]["level"], "critical");
    assert_eq!(limit[16]["level"], "warning");
    assert_eq!(limit[39]["breach_in_secs"], "0.0000");
}

#[test]
fn a_long_trace_is_streamed_and_a_closed_pipe_is_no_error() {
    let mut text = String::from("t_secs,leader_pos,applied_pos,note\n");
    let note = "x".repeat(150);
    for row in 0..60_000_u32 {
        let position = row * 100;
        writeln!(text, "{row}.25,{position},{position},{note}").unwrap();
    }
    assert!(text.len() > 10_000_000);

    let mut child = Command::new(binary("lag_replay"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = child.stdin.take().unwrap();
    let mut stdout = child.stdout.take().unwrap();

    let written = std::thread::scope(|scope| {
        let text = &text;
        let writer = scope.spawn(move || stdin.write_all(text.as_bytes()));
        // More than the header.
        stdout.read_exact(&mut [0; 4096]).unwrap();
        drop(stdout);
        writer.join().unwrap()
    });
    // The program has written rows, and has exited without reading the whole trace.
    assert_eq!(written.unwrap_err().kind(), ErrorKind::BrokenPipe);
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success());
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");

    let all = replay(&[], text.as_bytes());
    assert_eq!(rows(&all.stdout).len(), 60_000);
}

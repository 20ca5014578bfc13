//! The lag of a slow PostgreSQL standby during a backfill, under the throttle and under the usual
//! rule.

use std::process::Command;

use anyhow::Result;
use rustix::process::Signal;

use crate::budgets::{THROTTLE_DURATION, THROTTLE_PEAK};
use crate::server::free_address;
use crate::table::Table;
use crate::{build, postgres};

/// The peak of the lag ÷ the limit, and the seconds until the standby has all rows.
type Summary = (f64, f64);

pub(crate) fn run(table: &Table) -> Result<()> {
    let program = build::program_with("backfill", "throttle")?;
    let plot = program.with_file_name("throttle.svg");
    let directories = [build::temporary_directory()?, build::temporary_directory()?];
    let link = free_address()?;
    let mut primary = postgres::start(directories[0].path())?;
    let mut standby = postgres::start_standby(directories[1].path(), &primary, link)?;
    let addresses = [primary.address, standby.address, link].map(|address| address.to_string());
    let output = build::run(Command::new(program).args(addresses).arg(&plot));
    standby.end(Signal::QUIT)?;
    primary.end(Signal::QUIT)?;

    for line in output?.lines() {
        let (case, (usual_peak, usual_time), (peak, time)): (String, Summary, Summary) =
            serde_json::from_str(line)?;
        let details = format!("{case}; usual rule {usual_peak:.1} ×");
        table.add(THROTTLE_PEAK, peak, &details);
        let details = format!("{case}; {time:.1} ÷ {usual_time:.1} s");
        table.add(THROTTLE_DURATION, time / usual_time, &details);
    }
    eprintln!("the plot for docs/images is {}", plot.display());
    Ok(())
}

//! `lag_cost steady|growing|flapping FOLLOWERS`: prints the CPU time of a sample in microseconds.
#![allow(clippy::print_stdout, reason = "it prints its result")]

use std::time::Duration;

use anyhow::Result;
use clap::{Parser, ValueEnum};
use futures_util::FutureExt;
use health_bench::cpu_time_of;
use health_core::Health;
use health_lag::{LagMonitor, Sample};

/// The number of samples of each follower before the measurement.
const WARM_UP: u32 = 200;
/// The number of positions that the leader writes in a second.
const RATE: u64 = 10_000;

#[derive(Parser)]
struct Arguments {
    lag: Lag,
    followers: u32,
}

/// How the lag changes from sample to sample.
#[derive(Clone, Copy, ValueEnum)]
enum Lag {
    /// About half a second, with noise.
    Steady,
    /// Grows to 25 s in 250 samples, and then falls to 0.
    Growing,
    /// 1 s and 6 s in turns.
    Flapping,
}

impl Lag {
    /// The lag of a follower in positions.
    fn positions(self, sample: u64, follower: u64) -> u64 {
        let noise = fastrand::Rng::with_seed(sample << 32 | follower).u64(..RATE / 2);
        match self {
            Self::Steady => RATE / 4 + noise,
            Self::Growing => (sample % 250) * RATE / 10 + noise / 100,
            Self::Flapping => RATE + (sample % 2) * 5 * RATE,
        }
    }
}

fn main() -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()?;
    let _clock = runtime.enter();
    let Arguments {
        lag,
        followers: count,
    } = Arguments::parse();
    let monitor = LagMonitor::new(&Health::new())?;
    let register = |number| monitor.register_follower_of(&format!("node-{number:05}"), "leader");
    let followers = (0..count).map(register).collect::<Result<Vec<_>, _>>()?;

    let mut now = Duration::ZERO;
    // Pushes one sample of each follower. The samples are spread over a second.
    let mut push = |round: u32| -> Result<()> {
        let mut step = Duration::ZERO;
        for (number, follower) in (0..).zip(&followers) {
            // Moving the clock is measured too, so it moves at most once in a millisecond.
            step += Duration::from_secs(1) / count;
            if step >= Duration::from_millis(1) {
                now += step;
                // The first poll moves the clock.
                tokio::time::advance(std::mem::take(&mut step)).now_or_never();
            }
            let leader = u64::try_from(now.as_nanos())? / (1_000_000_000 / RATE) + 100 * RATE;
            let position = leader - lag.positions(round.into(), number);
            follower.push(Sample::new(leader, position))?;
        }
        Ok(())
    };
    (0..WARM_UP).try_for_each(&mut push)?;
    let rounds = 2_000_000_u32.div_ceil(count);
    let (result, time) = cpu_time_of(|| (WARM_UP..WARM_UP + rounds).try_for_each(push));
    result?;
    println!("{}", time.as_secs_f64() * 1e6 / f64::from(rounds * count));
    Ok(())
}

//! Measures `health-lag` within the process. It prints the CPU time of one unit in nanoseconds, or the resident
//! memory of a follower in KiB.
//!
//! `lag_costs sample|sample-growing|sample-flapping|status|statistics|memory FOLLOWERS`
#![allow(clippy::print_stdout, reason = "it prints its result")]

use std::error::Error;
use std::hint::black_box;
use std::time::Duration;

use clap::{Parser, ValueEnum};
use futures_util::FutureExt;
use health_bench::{nanoseconds_per_unit, own_cpu_time, resident_memory};
use health_core::Health;
use health_lag::{Follower, LagMonitor, Sample};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// The number of samples of each follower before the measurement.
const WARM_UP: u32 = 200;
/// The number of positions that the leader writes in a second.
const RATE: u64 = 10_000;

#[derive(Parser)]
struct Arguments {
    cost: Cost,
    followers: u32,
}

#[derive(Clone, ValueEnum)]
enum Cost {
    Sample,
    SampleGrowing,
    SampleFlapping,
    Status,
    Statistics,
    Memory,
}

fn main() -> Result<()> {
    let Arguments { cost, followers } = Arguments::parse();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()?;
    let _clock = runtime.enter();
    let result = match cost {
        Cost::Sample => sample(followers, Lag::Steady)?,
        Cost::SampleGrowing => sample(followers, Lag::Growing)?,
        Cost::SampleFlapping => sample(followers, Lag::Flapping)?,
        Cost::Status => status(followers)?,
        Cost::Statistics => statistics(followers)?,
        Cost::Memory => memory(followers)?,
    };
    println!("{result}");
    Ok(())
}

/// How the lag changes from sample to sample.
#[derive(Clone, Copy)]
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

struct Cluster {
    monitor: LagMonitor,
    followers: Vec<Follower>,
    count: u32,
    samples: u64,
    now: Duration,
}

impl Cluster {
    /// Registers followers, and pushes [`WARM_UP`] samples of each.
    fn new(count: u32, lag: Lag) -> Result<Self> {
        let monitor = LagMonitor::new(&Health::new())?;
        let followers =
            (0..count).map(|number| monitor.follower_of(&format!("node-{number:05}"), "leader"));
        let mut cluster = Self {
            followers: followers.collect::<std::result::Result<_, _>>()?,
            monitor,
            count,
            samples: 0,
            now: Duration::ZERO,
        };
        for _ in 0..WARM_UP {
            cluster.push(lag)?;
        }
        Ok(cluster)
    }

    /// Pushes one sample of each follower. The samples are spread over a second.
    fn push(&mut self, lag: Lag) -> Result<()> {
        self.samples += 1;
        let mut step = Duration::ZERO;
        for (number, follower) in (0..).zip(&self.followers) {
            // Moving the clock is measured too, so it moves at most once in a millisecond.
            step += Duration::from_secs(1) / self.count;
            if step >= Duration::from_millis(1) {
                self.now += step;
                // The first poll moves the clock.
                tokio::time::advance(std::mem::take(&mut step)).now_or_never();
            }
            let leader = u64::try_from(self.now.as_nanos())? / (1_000_000_000 / RATE) + 100 * RATE;
            let position = leader - lag.positions(self.samples, number);
            follower.push(Sample::new(leader, position))?;
        }
        Ok(())
    }
}

/// The unit is a sample.
fn sample(count: u32, lag: Lag) -> Result<f64> {
    let mut cluster = Cluster::new(count, lag)?;
    let rounds = 2_000_000_u32.div_ceil(count);
    let before = own_cpu_time();
    for _ in 0..rounds {
        cluster.push(lag)?;
    }
    Ok(nanoseconds_per_unit(
        own_cpu_time().saturating_sub(before),
        rounds * count,
    ))
}

/// The unit is the status of one follower.
fn status(count: u32) -> Result<f64> {
    const ROUNDS: u32 = 1_000;
    let cluster = Cluster::new(count, Lag::Growing)?;
    let before = own_cpu_time();
    for _ in 0..ROUNDS {
        for follower in &cluster.followers {
            black_box(follower.status());
        }
    }
    Ok(nanoseconds_per_unit(
        own_cpu_time().saturating_sub(before),
        ROUNDS * count,
    ))
}

/// The unit is the statistics of all followers.
fn statistics(count: u32) -> Result<f64> {
    const ROUNDS: u32 = 100;
    let cluster = Cluster::new(count, Lag::Growing)?;
    let before = own_cpu_time();
    for _ in 0..ROUNDS {
        black_box(cluster.monitor.statistics());
    }
    Ok(nanoseconds_per_unit(
        own_cpu_time().saturating_sub(before),
        ROUNDS,
    ))
}

/// The resident memory of a follower in KiB.
fn memory(count: u32) -> Result<f64> {
    let before = resident_memory(std::process::id())?;
    let cluster = Cluster::new(count, Lag::Growing)?;
    let after = resident_memory(std::process::id())?;
    drop(cluster);
    Ok((after - before) / f64::from(count))
}

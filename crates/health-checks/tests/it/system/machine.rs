//! The load, the memory and the pressure of the machine.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use health_checks::system::{CpuLoadCheck, MachineMemoryCheck, PressureCheck};
use health_core::{CheckState, CheckStatus};

use crate::harness::{Monitored, result};
use crate::support::detail;

#[tokio::test]
async fn the_status_of_the_memory_follows_its_limits() {
    let low = 1e-9;
    for (unhealthy, status) in [(low, CheckStatus::Unhealthy), (1.0, CheckStatus::Degraded)] {
        let check = MachineMemoryCheck::new().limits(low, unhealthy);
        let state = result(check.unwrap()).await;
        assert_eq!(state.status, status, "{state:?}");
    }
}

/// Runs several busy threads for each core until it is dropped.
struct BusyThreads {
    running: Arc<AtomicBool>,
    threads: Vec<thread::JoinHandle<()>>,
}

impl BusyThreads {
    fn start() -> Self {
        let cores = thread::available_parallelism().unwrap().get();
        let running = Arc::new(AtomicBool::new(true));
        let burn = || {
            let running = Arc::clone(&running);
            thread::spawn(move || {
                while running.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            })
        };
        let threads = (0..4 * cores).map(|_| burn()).collect();
        Self { running, threads }
    }
}

impl Drop for BusyThreads {
    fn drop(&mut self) {
        self.running.store(false, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            thread.join().unwrap();
        }
    }
}

#[tokio::test]
async fn load_and_pressure_are_reported() {
    let figure = |state: &CheckState, key: &str| detail(state, key).as_f64().unwrap();
    let load = Monitored::start(CpuLoadCheck::new());
    let burn = BusyThreads::start();
    // The kernel updates the load every 5 s. With four tasks per core, it exceeds 1 per core within
    // 30 s.
    load.run_until("a load", |state| {
        figure(state, "load_1m") >= figure(state, "cores")
    })
    .await;
    if PressureCheck::cpu().available() {
        let check = PressureCheck::cpu().limits(0.1, 0.1);
        let pressure = Monitored::start(check.unwrap());
        pressure
            .run_until("pressure", |state| state.status == CheckStatus::Unhealthy)
            .await;
        pressure.stop().await;
    }
    drop(burn);
    load.stop().await;
}

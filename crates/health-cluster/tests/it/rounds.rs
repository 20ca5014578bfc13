//! A periodic job runs once per period across the cluster, and its last result is reported.

use std::future::pending;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use health_cluster::{Cluster, Job, Round, Store, keys};
use health_core::extension::{Field, Row};
use health_core::integration::extensions::extension_metrics;
use health_core::{BoxError, Health, ReporterSpec};
use health_testkit::log::Log;
use tokio::time::{Instant, sleep};

use super::faulty_store::{Fault, FaultyStore};
use super::{assert_degraded, assert_healthy, crash, node};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const PERIOD: Duration = Duration::from_mins(20);
const TIMEOUT: Duration = Duration::from_mins(5);

/// What a round does. Unless it hangs, it first works for two minutes.
#[derive(Clone, Copy)]
enum Plan {
    Succeed,
    Fail,
    Panic,
    Hang,
}

/// Members with the default timings and the `import` job.
#[derive(Clone)]
struct Fleet {
    store: FaultyStore,
    begin: Instant,
    plan: Arc<Mutex<Plan>>,
    /// The member and the minute of each round, such as `a@20`.
    starts: Arc<Mutex<Vec<String>>>,
    /// Whether any round has returned `Ok`.
    has_succeeded: Arc<AtomicBool>,
}

impl Fleet {
    #[allow(clippy::disallowed_methods, reason = "it reads the paused clock")]
    fn new(plan: Plan) -> Self {
        Self {
            store: FaultyStore::default(),
            begin: Instant::now(),
            plan: Arc::new(Mutex::new(plan)),
            starts: Arc::default(),
            has_succeeded: Arc::default(),
        }
    }

    async fn join(&self, name: &'static str, period: Duration) -> (Health, Cluster) {
        let (health, fleet) = (node(name), self.clone());
        let cluster = Cluster::join(&health, self.store.clone()).await.unwrap();
        let job = Job::every("import", period, move |round| {
            fleet.clone().round(name, round)
        });
        cluster.spawn_job(job.timeout(TIMEOUT)).unwrap();
        sleep(SECOND).await;
        (health, cluster)
    }

    async fn round(self, member: &str, round: Round) -> Result<(), BoxError> {
        // A pause is computed from the wall clock, which may be a few milliseconds off the paused
        // one.
        let minute = (self.begin.elapsed() + SECOND).as_secs() / 60;
        self.starts
            .lock()
            .unwrap()
            .push(format!("{member}@{minute}"));

        for _ in 0..12 {
            sleep(SECOND * 10).await;
            round.proceed()?;
        }

        let plan = *self.plan.lock().unwrap();
        match plan {
            Plan::Succeed => {
                self.has_succeeded.store(true, Ordering::Relaxed);
                Ok(())
            }
            Plan::Fail => Err("no such table".into()),
            Plan::Panic => panic!("a bug"),
            Plan::Hang => pending().await,
        }
    }

    async fn at_minute(&self, minute: u32) {
        tokio::time::sleep_until(self.begin + MINUTE * minute).await;
    }

    fn starts(&self) -> String {
        self.starts.lock().unwrap().join(" ")
    }
}

#[tokio::test(start_paused = true)]
async fn a_deployment_and_a_crash_neither_repeat_nor_delay_a_round() {
    let fleet = Fleet::new(Plan::Succeed);
    let (a, _) = fleet.join("a", PERIOD).await;
    fleet.at_minute(5).await;
    let (b, _) = fleet.join("b", PERIOD).await;
    a.stop().await;
    fleet.at_minute(10).await;
    let (c, _) = fleet.join("c", PERIOD).await;
    crash(&b).await;
    fleet.at_minute(45).await;
    assert_eq!(fleet.starts(), "a@0 c@20 c@40");
    assert_healthy(&c);
}

#[tokio::test(start_paused = true)]
async fn a_changed_period_applies_at_once_and_an_overdue_round_runs_once() {
    let fleet = Fleet::new(Plan::Succeed);
    let (a, _) = fleet.join("a", PERIOD).await;
    fleet.at_minute(3).await;
    a.stop().await;
    let (b, _) = fleet.join("b", MINUTE * 5).await;
    fleet.at_minute(8).await;
    b.stop().await;
    fleet.at_minute(60).await;
    let _c = fleet.join("c", MINUTE * 5).await;
    fleet.at_minute(68).await;
    assert_eq!(fleet.starts(), "a@0 b@5 c@60 c@65");
}

#[tokio::test(start_paused = true)]
async fn a_failed_round_is_repeated_with_backoff_and_is_reported_until_it_succeeds() {
    for (plan, message, starts) in [
        (
            Plan::Fail,
            "returned an error on `a` (details in the log of `a`)",
            "a@0 a@4 a@10 b@17",
        ),
        (
            Plan::Panic,
            "panicked on `a` (details in the log of `a`)",
            "a@0 a@4 a@10 b@17",
        ),
        (
            Plan::Hang,
            "exceeded its timeout of 5 min on `a`",
            "a@0 a@10 b@20",
        ),
    ] {
        let failure = format!("the job `import` {message}");
        let message = format!("{failure}, and the next attempt is due");
        let fleet = Fleet::new(plan);
        let (a_node, a) = fleet.join("a", PERIOD).await;
        let (b, _) = fleet.join("b", PERIOD).await;
        // Keeps the job from moving.
        b.begin_maintenance("");
        let web = node("web");
        Cluster::join(&web, fleet.store.clone()).await.unwrap();

        fleet.at_minute(16).await;
        assert!(a.is_leader());

        sleep(SECOND * 50).await;
        crash(&a_node).await;
        b.end_maintenance();
        *fleet.plan.lock().unwrap() = Plan::Succeed;
        for _ in 0..20 {
            assert_degraded(&b, &message);
            assert_degraded(&web, &message);
            sleep(SECOND / 2).await;
        }

        // The failure is reported throughout the takeover, and while `b` repeats the round.
        while !fleet.has_succeeded.load(Ordering::Relaxed) {
            assert_degraded(&b, &failure);
            assert_degraded(&web, &failure);
            assert!(
                fleet.begin.elapsed() < MINUTE * 28,
                "no round has succeeded"
            );
            sleep(SECOND / 2).await;
        }
        assert!(fleet.begin.elapsed() > MINUTE * 18);

        fleet.at_minute(28).await;
        assert_eq!(fleet.starts(), starts);
        for node in [b, web] {
            assert_healthy(&node);
            node.stop().await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_third_loss_pauses_a_job_and_a_planned_handover_is_no_loss() {
    const PAUSED: &str = "a@0 b@1 c@2 d@4";
    const REPEATED: &str = "a@0 b@1 c@2 d@3";
    for (event, starts) in [
        ("crash", PAUSED),
        ("failing check", PAUSED),
        ("shutdown", REPEATED),
        ("maintenance", REPEATED),
        ("shutdown while a check fails", REPEATED),
    ] {
        let fleet = Fleet::new(Plan::Succeed);
        let (mut leader, _) = fleet.join("a", PERIOD).await;
        let mut former = Vec::new();

        for (minute, name) in (1..).zip(["b", "c", "d"]) {
            let spec = ReporterSpec::new(format!("db-{minute}")).critical();
            let db = leader.register_reporter(spec).unwrap();
            db.set_healthy();
            fleet.at_minute(minute).await;
            let (next, _) = fleet.join(name, PERIOD).await;

            match event {
                "crash" => crash(&leader).await,
                "failing check" => db.set_unhealthy("no route"),
                "shutdown" => leader.stop().await,
                "maintenance" => leader.begin_maintenance(""),
                _ => {
                    db.set_unhealthy("no route");
                    sleep(SECOND * 5).await;
                    leader.stop().await;
                }
            }

            // Otherwise the budget would keep the next leader ready.
            sleep(SECOND * 45).await;
            leader.stop().await;
            former.push(db);
            leader = next;
        }

        fleet.at_minute(4).await;
        let message = leader.check_state("cluster").unwrap().message().to_owned();
        let is_reported = message.contains("`import` was interrupted 3 times");
        assert_eq!(is_reported, starts == PAUSED, "{event}: {message}");
        let names_member = message.contains("its member, most recently on `c`, and ");
        assert_eq!(names_member, is_reported, "{event}: {message}");

        fleet.at_minute(22).await;
        assert_eq!(fleet.starts(), starts, "{event}");
        assert_healthy(&leader);
        leader.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_frequent_job_resumes_soon_after_a_brownout_of_the_store() {
    // The length of the brownout, and the longest wait after it, in minutes.
    for (brownout, wait) in [(5, 2), (10, 3), (30, 12)] {
        let fleet = Fleet::new(Plan::Succeed);
        let _member = fleet.join("a", SECOND * 10).await;

        while fleet.begin.elapsed() < MINUTE * brownout {
            sleep(SECOND * 40).await;
            fleet.store.set(Fault::Unavailable);
            sleep(SECOND * 20).await;
            fleet.store.set(Fault::None);
        }
        assert!(!fleet.has_succeeded.load(Ordering::Relaxed));

        // The member must first lead again, and a round takes two minutes.
        sleep(MINUTE * wait + SECOND * 150).await;
        assert!(
            fleet.has_succeeded.load(Ordering::Relaxed),
            "{}",
            fleet.starts()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_round_succeeds_within_one_pause_after_an_outage_that_all_members_share() {
    let fleet = Fleet::new(Plan::Fail);
    let mut members = Vec::new();
    for name in ["a", "b", "c"] {
        let (health, _) = fleet.join(name, MINUTE * 1440).await;
        let spec = ReporterSpec::new("db").critical();
        let db = health.register_reporter(spec).unwrap();
        db.set_healthy();
        members.push((health, db));
    }

    fleet.at_minute(1).await;
    for (_, db) in &members {
        db.set_unhealthy("no route");
    }

    fleet.at_minute(7).await;
    *fleet.plan.lock().unwrap() = Plan::Succeed;
    for (_, db) in &members {
        db.set_healthy();
    }
    fleet.at_minute(13).await;
    // The job moves to either of the others, once they are ready.
    assert_eq!(fleet.starts().replace('c', "b"), "a@0 a@4 b@8");
    for (health, _) in &members {
        assert_healthy(health);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_round_that_blocks_its_thread_is_lost_because_its_member_steps_down() {
    let store = FaultyStore::default();
    let builder = crate::builder(&node("a"));
    let a = builder.join(store.clone()).await.unwrap();

    let (_release, block) = crate::blocker();
    let job = Job::every("import", PERIOD, move |_| {
        let block = block.clone();
        async move {
            tokio::task::block_in_place(block);
        }
    });
    a.spawn_job(job.timeout(SECOND)).unwrap();

    let is_lost = async || {
        let record = store.records.get("job/import").await.unwrap();
        record.is_some_and(|record| String::from_utf8_lossy(&record.value).contains("\"lost\""))
    };
    let lost = async {
        while !is_lost().await {
            sleep(SECOND / 20).await;
        }
    };
    tokio::time::timeout(MINUTE, lost).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_round_that_hears_of_a_shutdown_first_is_handed_over() {
    let fleet = Fleet::new(Plan::Succeed);
    let health = node("a");
    let a = Cluster::join(&health, fleet.store.clone()).await.unwrap();
    let job = Job::every("import", PERIOD, move |round| {
        let health = health.clone();
        async move {
            health.begin_shutdown();
            Ok(round.proceed()?)
        }
    });
    a.spawn_job(job.timeout(TIMEOUT)).unwrap();
    sleep(SECOND * 5).await;

    let (b, _) = fleet.join("b", PERIOD).await;
    sleep(SECOND * 5).await;
    assert_eq!(fleet.starts(), "b@0");
    assert_healthy(&b);
}

#[tokio::test(start_paused = true)]
async fn an_ordinary_deployment_of_a_frequent_job_reports_nothing() {
    let store = FaultyStore::default();
    for name in ["a", "b", "c"] {
        let health = node(name);
        let cluster = Cluster::join(&health, store.clone()).await.unwrap();
        let job = Job::every("poll", SECOND, |round| async move {
            sleep(SECOND).await;
            Ok(round.proceed()?)
        });
        cluster.spawn_job(job.timeout(SECOND * 2)).unwrap();

        for _ in 0..205 {
            sleep(SECOND / 10).await;
            assert_healthy(&health);
        }

        health.stop().await;
        sleep(SECOND * 30).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_round_waits_until_its_start_is_stored_and_a_handover_until_the_result_is() {
    let fleet = Fleet::new(Plan::Succeed);
    fleet.store.set(Fault::RefusesJobs);
    let (_a_node, a) = fleet.join("a", PERIOD).await;
    let (b, _) = fleet.join("b", PERIOD).await;

    fleet.at_minute(3).await;
    assert_degraded(
        &b,
        "`import` cannot store its start (permission denied) on `a`",
    );

    fleet.store.set(Fault::None);
    fleet.at_minute(4).await;
    assert_healthy(&b);

    fleet.store.set(Fault::RefusesJobs);
    fleet.at_minute(6).await;
    a.step_down();
    sleep(SECOND * 2).await;
    fleet.store.set(Fault::None);
    fleet.at_minute(24).await;
    assert_eq!(fleet.starts(), "a@3 b@23");
}

#[tokio::test(start_paused = true)]
async fn a_result_that_cannot_be_stored_does_not_keep_a_stopping_member_from_releasing_the_lease() {
    let fleet = Fleet::new(Plan::Succeed);
    let (a, _) = fleet.join("a", PERIOD).await;
    let (_b_node, b) = fleet.join("b", PERIOD).await;

    fleet.store.set(Fault::RefusesJobs);
    fleet.at_minute(3).await;
    a.stop().await;
    sleep(SECOND).await;
    assert!(b.is_leader());
}

#[tokio::test(start_paused = true)]
async fn a_short_period_floods_neither_the_store_nor_the_log() {
    let log = Log::default();
    let _captured = log.capture();
    let (health, store) = (node("a"), FaultyStore::default());
    let cluster = Cluster::join(&health, store.clone()).await.unwrap();

    let mut rounds = 0..;
    let job = Job::every("poll", SECOND, move |_| {
        let fails = (100..200).contains(&rounds.next().unwrap());
        async move {
            if fails {
                Err(BoxError::from("no such table"))
            } else {
                Ok(())
            }
        }
    });
    cluster.spawn_job(job.timeout(TIMEOUT)).unwrap();

    let mut versions = Vec::new();
    for second in 0..300 {
        sleep(SECOND).await;
        let records = store.records.list(keys::JOBS).await.unwrap();
        versions.extend(records.into_values().map(|record| record.version));
        match second {
            102..198 => assert_degraded(&health, "`poll` returned an error"),
            202.. => assert_healthy(&health),
            _ => {}
        }
    }

    versions.dedup();
    // The first result, the first failure and the next success, and each of the two successes again
    // a minute later. The first start was replaced at once.
    assert_eq!(versions.len(), 5);
    assert_eq!(
        log.text().matches("no such table").count(),
        2,
        "{}",
        log.text()
    );
}

#[track_caller]
fn time(row: &Row, name: &str) -> std::time::SystemTime {
    match crate::field(row, name) {
        Some(Field::Time(time)) => *time,
        _ => panic!("no time `{name}` in {row:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn the_metrics_the_page_and_a_new_leader_show_the_last_result() {
    let log = Log::default();
    let _captured = log.capture();
    let fleet = Fleet::new(Plan::Succeed);
    let (a_node, a) = fleet.join("a", PERIOD).await;
    let (b_node, _) = fleet.join("b", PERIOD).await;
    fleet.at_minute(3).await;

    let value = |node: &Health, name: &str, labels: &str| {
        let metric = extension_metrics(node)
            .into_iter()
            .find(|metric| metric.name == name);
        let mut samples = metric.unwrap().samples.into_iter();
        samples
            .find(|sample| format!("{:?}", sample.labels) == labels)
            .map(|sample| sample.value)
    };

    let succeeded = r#"[("job_name", "import"), ("result", "succeeded")]"#;
    let counts =
        [&a_node, &b_node].map(|node| value(node, "health_cluster_job_rounds_total", succeeded));
    assert_eq!(counts, [Some(1.0), Some(0.0)]);

    let labels = r#"[("job_name", "import")]"#;
    let failing = || value(&b_node, "health_cluster_job_failing", labels);
    assert_eq!(failing(), Some(0.0));
    let name = "health_cluster_job_last_success_timestamp_seconds";
    assert!(value(&b_node, name, labels) > Some(1.7e9));

    let row = &crate::table(&b_node, "Jobs")[0];
    assert_eq!(row.name, "import");
    let succeeded = time(row, "last success");
    assert!(time(row, "next attempt") > succeeded, "{row:?}");

    let succeeded = humantime::format_rfc3339_seconds(succeeded);
    let result = format!("the last round succeeded at {succeeded}");
    a.step_down();
    sleep(MINUTE).await;
    assert!(log.text().contains(&result), "{}", log.text());

    *fleet.plan.lock().unwrap() = Plan::Fail;
    fleet.at_minute(23).await;
    assert_eq!(failing(), Some(1.0));

    // A follower also learns when the attempt after a second failure is due.
    let message = |node: &Health| crate::table(node, "Jobs")[0].message.clone();
    let first = message(&a_node);
    fleet.at_minute(27).await;
    assert!(first.contains("the next attempt is due at"), "{first}");
    assert_ne!(message(&a_node), first);
    assert_eq!(message(&a_node), message(&b_node));
}

#[tokio::test(start_paused = true)]
async fn a_period_or_a_timeout_of_zero_is_refused_and_the_longest_ones_work() {
    let (health, cluster) = super::join("a", &health_cluster::MemoryStore::new()).await;
    for (period, timeout, is_valid) in [
        (Duration::ZERO, TIMEOUT, false),
        (PERIOD, Duration::ZERO, false),
        (Duration::MAX, Duration::MAX, true),
    ] {
        let job = Job::every("import", period, |_| async {}).timeout(timeout);
        assert_eq!(cluster.spawn_job(job).is_ok(), is_valid);
    }

    sleep(MINUTE).await;
    let due = time(&crate::table(&health, "Jobs")[0], "next attempt");
    let due = humantime::format_rfc3339_seconds(due).to_string();
    assert!(due.starts_with("9999"), "{due}");
}

#[tokio::test(start_paused = true)]
async fn two_failing_jobs_do_not_keep_a_good_one_from_its_turn() {
    let fleet = Fleet::new(Plan::Succeed);
    let (_health, cluster) = fleet.join("a", PERIOD * 72).await;
    for name in ["first", "second"] {
        let job = Job::every(name, MINUTE, |_| pending::<()>());
        cluster.spawn_job(job.timeout(MINUTE * 2)).unwrap();
    }

    // Each round is lost twice, so all three take turns.
    for _ in 0..2 {
        sleep(SECOND * 15).await;
        fleet.store.set(Fault::Unavailable);
        sleep(SECOND * 20).await;
        fleet.store.set(Fault::None);
    }

    fleet.at_minute(15).await;
    // The shorter timeouts go first, but only once.
    assert_eq!(fleet.starts(), "a@0 a@0 a@7");
    assert!(fleet.has_succeeded.load(Ordering::Relaxed));
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_logs_only_a_result_that_is_up_to_date() {
    for (period, fails, expected) in [
        (MINUTE, false, "the job: the last round succeeded at"),
        (SECOND * 59, false, "the job: the next round is due at"),
        (
            SECOND * 59,
            true,
            "the job: the last round returned an error",
        ),
    ] {
        let cluster = Cluster::join(&node("a"), FaultyStore::default())
            .await
            .unwrap();
        let job = Job::every("import", period, move |_| async move {
            if fails {
                Err("no such table".into())
            } else {
                Ok(())
            }
        });
        cluster.spawn_job(job.timeout(TIMEOUT)).unwrap();
        sleep(SECOND * 150).await;

        let log = Log::default();
        let _capture = log.capture();
        cluster.step_down();
        sleep(MINUTE).await;
        assert!(log.text().contains(expected), "{}", log.text());
    }
}

#[tokio::test(start_paused = true)]
async fn a_round_that_waits_until_it_is_stopped_delays_no_handover_and_is_repeated() {
    let store = FaultyStore::default();
    let finished = Arc::new(Mutex::new(Vec::new()));
    let mut members = Vec::new();
    for name in ["a", "b"] {
        let health = node(name);
        let cluster = Cluster::join(&health, store.clone()).await.unwrap();
        let finished = finished.clone();
        let job = Job::every("backfill", PERIOD, move |round| {
            let finished = finished.clone();
            async move {
                round.until_stopped(sleep(MINUTE * 3)).await?;
                finished.lock().unwrap().push(name);
                Ok(())
            }
        });
        cluster.spawn_job(job.timeout(TIMEOUT)).unwrap();
        members.push((health, cluster));
        sleep(SECOND * 5).await;
    }

    members[0].0.begin_maintenance("");
    sleep(SECOND * 5).await;
    assert!(members[1].1.is_leader());

    sleep(MINUTE * 4).await;
    assert_eq!(*finished.lock().unwrap(), ["b"]);
    assert_healthy(&members[1].0);
}

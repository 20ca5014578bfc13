//! Changes of the configuration, while leaders die, responses are lost and proposals race.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio::time::{sleep, sleep_until};

use super::world::{Faults, Periods, SECOND, World, process};
use super::{LEASE, seeds};
use crate::Cluster;
use crate::config::commands;
use crate::config::document::Document;
use crate::config::subscriber::Subscriber;
use crate::config::validator::Validator;

const KEY: &str = "config/number";

/// A member that uses the `number` document. Member 1 refuses multiples of 5.
struct User {
    cluster: Cluster,
    task: JoinHandle<()>,
    /// Each version that it applied, with its value.
    applied: Arc<Mutex<Vec<(u64, u64)>>>,
}

impl User {
    fn start(world: &Arc<World>, name: u64, faults: Faults, suspensions: Periods) -> Self {
        let (cluster, driver) = world.join(name, LEASE, faults);
        let applied = Arc::<Mutex<Vec<_>>>::default();

        let member = cluster.clone();
        let log = applied.clone();
        let task = tokio::spawn(process(suspensions, async move {
            let validate = move |value: &u64| {
                (name != 1 || !value.is_multiple_of(5))
                    .then_some(())
                    .ok_or_else(String::new)
            };
            let validator = Validator::new(validate, |call| {
                call();
                Ok(())
            });
            let subscription = Subscriber::register(&member, "number", validator);
            let (subscriber, mut value) = subscription.await.unwrap();

            let record = async {
                while value.changed().await.is_ok() {
                    let version = member.shared.member().config_version("number").unwrap();
                    log.lock().unwrap().push((version, value.borrow().unwrap()));
                }
            };
            tokio::join!(driver.run(), subscriber.run(), record);
        }));

        Self {
            cluster,
            task,
            applied,
        }
    }

    async fn set(&self, number: u64, watch_ms: Option<u64>) -> Result<Value, String> {
        let commands = commands::all(&self.cluster.shared);
        let set = commands
            .iter()
            .find(|command| command.name() == "config-set")
            .unwrap();
        let arguments =
            json!({"name": "number", "document": number.to_string(), "watch_ms": watch_ms});
        set.run("ada", arguments)
            .await
            .map_err(|error| error.to_string())
    }
}

/// Compares what the members applied with every write of the record. Returns the value of each
/// version.
fn verify(world: &World, users: &[User], run: u64) -> BTreeMap<u64, u64> {
    let mut activated = BTreeMap::from([(0, 0)]);
    let mut document = Document::default();
    for value in world.writes(KEY) {
        document = serde_json::from_slice(&value).unwrap();
        let version = document.active.version;
        let number = document
            .active
            .text()
            .map_or(0, |text| text.parse().unwrap());
        assert_eq!(
            *activated.entry(version).or_insert(number),
            number,
            "run {run}"
        );
        assert_eq!(activated.keys().last(), Some(&version), "run {run}");
    }
    assert!(
        document.proposal.is_none() && document.bake.is_none(),
        "run {run}: {document:?}"
    );

    for user in users {
        let applied = user.applied.lock().unwrap();
        assert!(
            applied.is_sorted_by(|a, b| a.0 < b.0),
            "run {run}: {applied:?}"
        );
        assert!(
            applied
                .iter()
                .all(|(version, number)| activated.get(version) == Some(number)),
            "run {run}: {applied:?}"
        );

        let refuses = || {
            user.cluster
                .health
                .check_state("config:number")
                .unwrap()
                .message()
                .contains("cannot accept")
        };
        assert!(
            user.task.is_finished()
                || applied.last().unwrap().0 == document.active.version
                || refuses(),
            "run {run}: {applied:?}"
        );
    }

    activated
}

/// The longest time without a heartbeat of member 1 in the store, before `number` was proposed.
fn longest_silence_before(world: &World, number: u64) -> Duration {
    let mut longest = Duration::ZERO;
    let mut heard = world.begin;
    for (key, value, at) in world.log.borrow().iter() {
        longest = longest.max(*at - heard);
        let record: Value = serde_json::from_slice(value).unwrap();
        if record["member"]["id"] == "1" {
            heard = *at;
        } else if key == KEY && record["proposal"]["candidate"]["content"] == number {
            break;
        }
    }
    longest
}

async fn race(world: Arc<World>, seed: u64) -> BTreeMap<u64, u64> {
    const FAULTS: u32 = 30;
    let end = world.begin + SECOND * FAULTS;
    let users = (0..3 + world.below(7)).map(|name| {
        let periods = || world.periods(2, 4, 0..FAULTS);
        let faults = Faults {
            store_lossy: vec![world.begin..end],
            store_cut: periods(),
            ..Faults::default()
        };
        User::start(&world, name, faults, periods())
    });
    let users: Vec<_> = users.collect();

    let proposals = (1..20)
        .zip(users.iter().cycle())
        .map(async |(number, user)| {
            // Several proposals start at the same moment.
            sleep(SECOND * 4 * u32::try_from(1 + world.below(7)).unwrap()).await;
            (
                number,
                user.set(number, (number % 3 == 0).then_some(3000)).await,
            )
        });

    let kill = async {
        sleep(world.up_to(SECOND * FAULTS)).await;
        users
            .iter()
            .filter(|user| user.cluster.is_leader())
            .for_each(|user| user.task.abort());
    };
    let (results, ()) = tokio::join!(join_all(proposals), kill);
    sleep_until(end + SECOND * 40).await;

    let activated = verify(&world, &users, seed);
    let is_refused = |number: &u64| *number > 0 && number.is_multiple_of(5);
    // A change does not wait for a member that is silent, which takes 5 intervals. The others' view
    // of the store can be one interval old.
    for number in activated.values().filter(|value| is_refused(value)) {
        let silence = longest_silence_before(&world, *number);
        assert!(
            silence > SECOND * 4,
            "seed {seed}: {number} after {silence:?}"
        );
    }

    let applied = users[1].applied.lock().unwrap().clone();
    assert!(
        !applied.iter().any(|(_, number)| is_refused(number)),
        "seed {seed}"
    );

    for (number, result) in results {
        match result {
            Ok(result) => assert_eq!(
                activated[&result["version"].as_u64().unwrap()],
                number,
                "seed {seed}"
            ),
            Err(error) => assert!(
                error.contains("outcome is unknown")
                    || activated.values().all(|value| *value != number),
                "seed {seed}: {error}"
            ),
        }
    }

    activated
}

#[test]
fn members_apply_only_activated_versions_and_never_go_back() {
    let run = |seed| {
        World::run(seed, async |world| {
            (race(world.clone(), seed).await, world.writes(KEY))
        })
    };

    let changes = seeds(8).map(|seed| run(seed).0.len() - 1);
    assert!(
        changes.sum::<usize>() > seeds(8).count(),
        "hardly any change succeeds"
    );
    assert!(run(0) == run(0), "a seed reproduces its run");
}

/// The leader dies after each write to the store in turn, from the proposal until after the
/// automatic rollback.
#[test]
fn a_new_leader_finishes_or_aborts_what_the_old_one_began() {
    let run = async |world: Arc<World>, step: u64| {
        let users: Vec<_> = (0..3)
            .map(|name| User::start(&world, name, Faults::default(), Vec::new()))
            .collect();
        sleep(SECOND * 3).await;
        let (leaders, others): (Vec<_>, Vec<_>) =
            users.iter().partition(|user| user.cluster.is_leader());

        let kill = async {
            let mut log = world.log.subscribe();
            let count = log.borrow().len() + usize::try_from(step).unwrap();
            log.wait_for(|log| log.len() >= count).await.unwrap();
            leaders[0].task.abort();
            world.writes(KEY).len()
        };

        let change = async {
            let result = others[0].set(7, Some(60_000)).await;
            for user in &others {
                drop(
                    user.cluster
                        .health
                        .register_reporter(health_core::ReporterSpec::new("worker")),
                );
            }
            result
        };

        let (writes, result) = tokio::join!(kill, change);
        sleep(SECOND * 6).await;

        let expected: &[u64] = match result {
            Ok(_) => &[0, 7, 0],
            Err(error) if error.contains("did not respond") => &[0],
            Err(error) => panic!("step {step}: {error}"),
        };
        assert_eq!(
            verify(&world, &users, step)
                .into_values()
                .collect::<Vec<_>>(),
            expected,
            "step {step}"
        );
        writes
    };

    assert!((0..200).any(|step| World::run(0, |world| run(world, step)) == 3));
}

//! Several followers of one leader.

use health_lag::{LagError, LagMonitor, Sample};

use crate::{At, conditions, push, secs, status, unstarted};

fn two_followers() -> (LagMonitor, [health_lag::Follower; 2]) {
    let monitor = unstarted();
    let followers = ["a", "b"].map(|name| monitor.register_follower_of(name, "primary").unwrap());
    (monitor, followers)
}

#[tokio::test(start_paused = true)]
async fn the_lag_of_a_new_follower_is_known_from_the_samples_of_the_others() {
    let (_monitor, [a, b]) = two_followers();
    for second in 0..20 {
        push(&a, second, 100 * second, 100 * second);
    }
    // Its first sample; the leader was at 900 eleven seconds ago.
    push(&b, 20, 2_000, 900);
    assert_eq!(status(&b, 20).lag_duration(), Some(secs(11)));
}

#[tokio::test(start_paused = true)]
async fn a_failover_resets_all_followers_for_three_samples() {
    let (_monitor, [a, b]) = two_followers();
    for second in 0..20 {
        push(&a, second, 1_000 + 100 * second, 1_000 + 100 * second);
        push(&b, second, 1_000 + 100 * second, 1_000);
    }
    for (follower, applied) in [(&a, 50), (&b, 40)] {
        let sample = Sample::new(50, applied).epoch(1);
        follower.push_at(secs(20), sample).unwrap();
        assert_eq!(conditions(&status(follower, 20)), ["reset"]);
    }
    for second in 21..30 {
        for follower in [&a, &b] {
            let position = 10 * second;
            let sample = Sample::new(position, position).epoch(1);
            follower.push_at(secs(second), sample).unwrap();
        }
    }
    for follower in [&a, &b] {
        assert!(status(follower, 29).conditions.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_name_is_free_again_once_its_follower_is_unregistered() {
    let (monitor, [a, _]) = two_followers();
    let taken = LagError::Taken("a".to_owned());
    assert_eq!(monitor.register_follower("a").unwrap_err(), taken);
    a.unregister();
    assert!(a.status().is_none());
    let error = a.push(Sample::new(1, 1)).unwrap_err();
    assert!(error.to_string().contains("no longer registered"));
    let again = monitor.register_follower("a").unwrap();
    again.push(Sample::new(1, 1)).unwrap();
    a.unregister();
    assert!(again.status().is_some(), "an old handle does nothing");
    let names: Vec<_> = monitor
        .statuses()
        .iter()
        .map(|status| status.follower.to_string())
        .collect();
    assert_eq!(names, ["a", "b"]);
    assert_eq!(monitor.statistics().followers, 2);
}

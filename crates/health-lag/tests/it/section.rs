//! The section of the page that shows the followers.

use std::time::Duration;

use health_core::CheckStatus;
use health_core::integration::extensions::extension_sections;
use health_lag::Sample;
use tokio::time::sleep;

use crate::started;

#[tokio::test(start_paused = true)]
async fn the_section_shows_the_followers() {
    let (health, monitor) = started();
    let follower = monitor
        .register_follower_of("standby-1", "primary")
        .unwrap();
    for second in 0..60 {
        follower
            .push(Sample::new(100 * second, 100 * second))
            .unwrap();
        sleep(Duration::from_secs(1)).await;
    }
    let row = || extension_sections(&health)["lag"][0].rows[0].clone();
    assert_eq!(row().status, Some(CheckStatus::Healthy));
    assert!(
        row()
            .fields
            .iter()
            .any(|field| field.name == "lag over time"),
        "{:?}",
        row()
    );
    sleep(Duration::from_mins(2)).await;
    assert_eq!(row().status, Some(CheckStatus::Unhealthy), "silent");
    assert!(
        row().message.starts_with("no sample for"),
        "{}",
        row().message
    );

    follower.unregister();
    sleep(Duration::from_secs(2)).await;
    assert!(extension_sections(&health).is_empty());
    for number in 0..300 {
        monitor
            .register_follower(format!("f{number:03}").as_str())
            .unwrap();
    }
    sleep(Duration::from_secs(2)).await;
    let state = extension_sections(&health)["lag"][0].clone();
    assert_eq!((state.rows.len(), state.dropped), (256, 44));
}

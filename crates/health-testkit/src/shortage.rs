//! Makes the kernel refuse threads or file descriptors for a while. The limits apply to the whole
//! process, so use this within [`alone`](crate::harness::alone).

use rustix::process::{Resource, Rlimit, Uid, getrlimit, getuid, setrlimit};
use rustix::thread::set_thread_res_uid;

/// Awaits `work` while no file or socket can be opened.
pub async fn without_descriptors<T>(work: impl Future<Output = T>) -> T {
    without(Resource::Nofile, work).await
}

/// Awaits `work` while the calling thread cannot start another one.
pub async fn without_threads<T>(work: impl Future<Output = T>) -> T {
    // Root is exempt from the limit. Other users cannot change their id, and do not need to.
    let user = getuid();
    let unprivileged = Uid::from_raw(65534);
    let _ = set_thread_res_uid(unprivileged, unprivileged, user);

    let output = without(Resource::Nproc, work).await;
    set_thread_res_uid(user, user, user).unwrap();
    output
}

async fn without<T>(resource: Resource, work: impl Future<Output = T>) -> T {
    let before = getrlimit(resource);
    let none = Rlimit {
        current: Some(0),
        ..before
    };

    setrlimit(resource, none).unwrap();
    let output = work.await;
    setrlimit(resource, before).unwrap();
    output
}

//! Compiles the code in `docs/`: each page below is a documentation test.

// It needs `health-http`, on which its own crate must not depend.
#[doc = include_str!("../../health-shutdown/README.md")]
#[cfg(doctest)]
pub mod shutdown_readme {}

#[doc = include_str!("../../../docs/actix.md")]
#[cfg(doctest)]
pub mod actix {}

#[doc = include_str!("../../../docs/axum.md")]
#[cfg(doctest)]
pub mod axum {}

#[doc = include_str!("../../../docs/checks.md")]
#[cfg(doctest)]
pub mod checks {}

#[doc = include_str!("../../../docs/cluster.md")]
#[cfg(doctest)]
pub mod cluster {}

#[doc = include_str!("../../../docs/cluster-operations.md")]
#[cfg(doctest)]
pub mod cluster_operations {}

#[doc = include_str!("../../../docs/configuration.md")]
#[cfg(doctest)]
pub mod configuration {}

#[doc = include_str!("../../../docs/databases.md")]
#[cfg(doctest)]
pub mod databases {}

#[doc = include_str!("../../../docs/lag.md")]
#[cfg(doctest)]
pub mod lag {}

#[doc = include_str!("../../../docs/metrics.md")]
#[cfg(doctest)]
pub mod metrics {}

#[doc = include_str!("../../../docs/readiness-budget.md")]
#[cfg(doctest)]
pub mod readiness_budget {}

#[doc = include_str!("../../../docs/shutdown.md")]
#[cfg(doctest)]
pub mod shutdown {}

#[doc = include_str!("../../../docs/streams.md")]
#[cfg(doctest)]
pub mod streams {}

#[doc = include_str!("../../../docs/testing.md")]
#[cfg(doctest)]
pub mod testing {}

#[doc = include_str!("../../../docs/tonic.md")]
#[cfg(doctest)]
pub mod tonic {}

#[doc = include_str!("../../../docs/troubleshooting.md")]
#[cfg(doctest)]
pub mod troubleshooting {}

#[doc = include_str!("../../../docs/workers.md")]
#[cfg(doctest)]
pub mod workers {}

#[doc = include_str!("../../../docs/recipes/actix-websockets.md")]
#[cfg(doctest)]
pub mod actix_websockets_recipe {}

#[doc = include_str!("../../../docs/recipes/alertmanager.md")]
#[cfg(doctest)]
pub mod alertmanager_recipe {}

#[doc = include_str!("../../../docs/recipes/batches.md")]
#[cfg(doctest)]
pub mod batches_recipe {}

#[doc = include_str!("../../../docs/recipes/billed-streams.md")]
#[cfg(doctest)]
pub mod billed_streams_recipe {}

#[doc = include_str!("../../../docs/recipes/chat.md")]
#[cfg(doctest)]
pub mod chat_recipe {}

#[doc = include_str!("../../../docs/recipes/health-handler.md")]
#[cfg(doctest)]
pub mod health_handler_recipe {}

#[doc = include_str!("../../../docs/recipes/https.md")]
#[cfg(doctest)]
pub mod https_recipe {}

#[doc = include_str!("../../../docs/recipes/job-library.md")]
#[cfg(doctest)]
pub mod job_library_recipe {}

#[doc = include_str!("../../../docs/recipes/nats.md")]
#[cfg(doctest)]
pub mod nats_recipe {}

#[doc = include_str!("../../../docs/recipes/outbox.md")]
#[cfg(doctest)]
pub mod outbox_recipe {}

#[doc = include_str!("../../../docs/recipes/redis-list.md")]
#[cfg(doctest)]
pub mod redis_list_recipe {}

#[doc = include_str!("../../../docs/recipes/saved-state.md")]
#[cfg(doctest)]
pub mod saved_state_recipe {}

#[doc = include_str!("../../../docs/recipes/scheduler.md")]
#[cfg(doctest)]
pub mod scheduler_recipe {}

//! Tests the files of `docs/operations` with the programs for which they are written. Only
//! addresses and intervals are replaced. The systemd unit, the dashboard and the Kubernetes
//! manifests are only validated here.

mod agent_check;
mod alerts;
mod bare;
mod blackbox;
mod chat;
mod cluster_guide;
mod collectors;
mod configuration;
mod curl;
mod dashboard;
mod file;
mod firing;
mod haproxy;
mod kubernetes;
mod margins;
mod mute;
mod nginx;
mod pair;
mod program;
mod prometheus;
mod promtool;
mod systemd;
mod thresholds;
mod variables;

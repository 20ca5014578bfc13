//! Attaches extensions to a node, and reads them.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use crate::error::Error;
use crate::extension::audit::{AuditLog, TracingLog};
use crate::extension::registry::ExtensionState;
use crate::extension::{Command, Extension, Guard, Metric, Section};
use crate::health::Health;
use crate::isolation::catch;
use crate::sanitize::sanitize_json;
use crate::validate::validate_name;

impl Health {
    /// Adds an [extension](crate::extension). The node owns it until [`detach`](Self::detach) is
    /// called.
    ///
    /// # Errors
    ///
    /// The name is invalid, or another extension has it.
    pub fn attach(&self, name: &str, extension: impl Extension) -> Result<(), Error> {
        validate_name(name)?;
        let mut extensions = self.inner.extensions.lock();
        if extensions.contains_key(name) {
            return Err(Error::Taken(name.to_owned()));
        }
        extensions.insert(name.to_owned(), Arc::new(extension));
        Ok(())
    }

    /// Removes the extension called `name`, if there is one.
    pub fn detach(&self, name: &str) {
        // Dropped after the lock, because dropping it runs user code.
        let _removed = self.inner.extensions.lock().remove(name);
    }

    /// Returns the extension of type `E`, or the first by name if there are several. Use it to
    /// reach an extension that the node owns.
    pub fn extension<E: Extension>(&self) -> Option<Arc<E>> {
        let extensions = self.inner.extensions.lock();
        extensions.values().find_map(|extension| {
            let any: Arc<dyn Any + Send + Sync> = extension.clone();
            any.downcast().ok()
        })
    }
}

/// What `read` returns for each extension, in the order of their names. One that panics is left
/// out.
fn read_all<T>(health: &Health, mut read: impl FnMut(String, &dyn Extension) -> T) -> Vec<T> {
    let all = health.inner.extensions.all().into_iter();
    all.filter_map(|(name, extension)| catch(|| read(name, &*extension)).ok())
        .collect()
}

/// The [state](Extension::state) that the extensions share.
pub fn extension_state(health: &Health) -> ExtensionState {
    let mut state = ExtensionState::default();
    read_all(health, |_, extension| extension.state(&mut state));
    state
}

/// The [JSON](Extension::json) of the extension called `name`.
pub fn extension_json(health: &Health, name: &str) -> Option<Value> {
    let extension = health.inner.extensions.lock().get(name).cloned()?;
    let json = catch(|| extension.json()).ok()??;
    Some(sanitize_json(json, &health.shared().redaction))
}

/// The [metrics](Extension::metrics) of all extensions.
pub fn extension_metrics(health: &Health) -> Vec<Metric> {
    let mut metrics = read_all(health, |_, extension| extension.metrics()).concat();
    let samples = metrics.iter_mut().flat_map(|metric| &mut metric.samples);
    for (_, label) in samples.flat_map(|sample| &mut sample.labels) {
        *label = health.redact(label);
    }
    metrics
}

/// The [sections](Extension::sections) that have rows, by the names of their extensions.
pub fn extension_sections(health: &Health) -> BTreeMap<String, Vec<Section>> {
    let redaction = &health.shared().redaction;
    let mut by_name = BTreeMap::<_, Vec<_>>::new();
    for (name, sections) in read_all(health, |name, extension| (name, extension.sections())) {
        for section in sections {
            if !section.rows.is_empty() {
                let shown = by_name.entry(name.clone()).or_default();
                shown.push(section.sanitize(redaction));
            }
        }
    }
    by_name
}

/// The [command](Extension::commands) called `name`, from the first extension that has it.
pub fn extension_command(health: &Health, name: &str) -> Option<Command> {
    let commands = read_all(health, |_, extension| extension.commands()).concat();
    commands.into_iter().find(|command| command.name() == name)
}

/// The [audit log](Extension::audit_log) of the first extension that has one. Without one, entries
/// are only `tracing` events with the `health::audit` target.
pub fn audit_log(health: &Health) -> Arc<dyn AuditLog> {
    let logs = read_all(health, |_, extension| extension.audit_log());
    let first = logs.into_iter().flatten().next();
    first.unwrap_or_else(|| Arc::new(TracingLog))
}

/// The [guards](Extension::guard) of all extensions.
pub fn extension_guards(health: &Health) -> Vec<Arc<dyn Guard>> {
    let guards = read_all(health, |_, extension| extension.guard());
    guards.into_iter().flatten().collect()
}

/// The extensions that have jobs to [drain](Extension::drain), with their names and timeouts.
pub fn extension_drains(health: &Health) -> Vec<(String, Duration, Arc<dyn Extension>)> {
    let mut drains = Vec::new();
    for (name, extension) in health.inner.extensions.all() {
        if let Ok(Some(timeout)) = catch(|| extension.drain_timeout()) {
            drains.push((name, timeout, extension));
        }
    }
    drains
}

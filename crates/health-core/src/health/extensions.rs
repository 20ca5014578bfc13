//! Attaches extensions to a node, and reads them.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use crate::error::Error;
use crate::extension::audit::{AuditLog, TracingLog};
use crate::extension::{Command, Extension, ExtensionState, Guard, Metric, Section};
use crate::health::Health;
use crate::isolation::catch;
use crate::sanitize::sanitize_json;
use crate::validate::validate_name;

impl Health {
    /// Adds an [extension](crate::extension). The node owns it until [`detach`](Self::detach) is called.
    ///
    /// # Errors
    ///
    /// The name is invalid, or another extension has it.
    pub fn attach(&self, name: &str, extension: impl Extension) -> Result<(), Error> {
        validate_name(name)?;
        let mut extensions = self.inner.extensions.lock();
        let Err(position) = extensions.binary_search_by(|(other, _)| other.as_str().cmp(name))
        else {
            return Err(Error::Taken(name.to_owned()));
        };
        extensions.insert(position, (name.to_owned(), Arc::new(extension)));
        Ok(())
    }

    /// Removes the extension `name`, if there is one.
    pub fn detach(&self, name: &str) {
        // Dropped after the lock, because dropping it runs user code.
        let _removed = self.inner.extensions.remove(name);
    }

    /// The extension of type `E`; the first by name if there are several.
    pub fn extension<E: Extension>(&self) -> Option<Arc<E>> {
        let downcast = |extension: Arc<dyn Any + Send + Sync>| extension.downcast().ok();
        self.inner
            .extensions
            .lock()
            .iter()
            .find_map(|(_, extension)| downcast(extension.clone()))
    }

    /// The [state](Extension::state) that the extensions share.
    pub fn extension_state(&self) -> ExtensionState {
        self.inner.extensions.state()
    }

    /// The [JSON](Extension::json) of the extension `name`.
    pub fn extension_json(&self, name: &str) -> Option<Value> {
        let extension = self.inner.extensions.get(name)?;
        let json = catch(|| extension.json()).ok()??;
        Some(sanitize_json(json, &self.shared().redaction))
    }

    /// The [metrics](Extension::metrics) of all extensions.
    pub fn extension_metrics(&self) -> Vec<Metric> {
        let mut metrics = Vec::new();
        let extensions = &self.inner.extensions;
        extensions.for_each(&mut |_, it| metrics.append(&mut it.metrics()));
        let samples = metrics.iter_mut().flat_map(|metric| &mut metric.samples);
        for (_, label) in samples.flat_map(|sample| &mut sample.labels) {
            *label = self.redact(label);
        }
        metrics
    }

    /// The [sections](Extension::section) by the names of their extensions.
    pub fn extension_sections(&self) -> BTreeMap<String, Section> {
        let redaction = &self.shared().redaction;
        let mut sections = BTreeMap::new();
        self.inner.extensions.for_each(&mut |name, it| {
            if let Some(section) = it.section() {
                sections.insert(name, section.sanitize(redaction));
            }
        });
        sections
    }

    /// The [command](Extension::commands) `name`, from the first extension that has it.
    pub fn extension_command(&self, name: &str) -> Option<Command> {
        let mut commands = Vec::new();
        let extensions = &self.inner.extensions;
        extensions.for_each(&mut |_, it| commands.append(&mut it.commands()));
        commands.into_iter().find(|it| it.name == name)
    }

    /// The [audit log](Extension::audit_log) of the first extension that has one. Without one, entries are only
    /// `tracing` events with the target `health::audit`.
    pub fn audit_log(&self) -> Arc<dyn AuditLog> {
        let mut log = None;
        let extensions = &self.inner.extensions;
        extensions.for_each(&mut |_, it| log = log.take().or_else(|| it.audit_log()));
        log.unwrap_or_else(|| Arc::new(TracingLog))
    }

    /// The [guards](Extension::guard) of all extensions.
    pub fn extension_guards(&self) -> Vec<Arc<dyn Guard>> {
        let mut guards = Vec::new();
        let extensions = &self.inner.extensions;
        extensions.for_each(&mut |_, it| guards.extend(it.guard()));
        guards
    }
}

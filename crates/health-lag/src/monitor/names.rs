//! Registers, renames and releases polled followers by their [claims](super::claim).

use std::sync::Arc;

use health_core::integration::util::lock;

use crate::error::LagError;
use crate::monitor::LagMonitor;
use crate::monitor::claim::Claim;
use crate::monitor::follower::Follower;
use crate::name::validate_name;

impl LagMonitor {
    /// Registers a polled follower. It takes over one that the service has registered with the same
    /// name and leader.
    pub(crate) fn claim(&self, claim: &Claim, leader: &str) -> Result<Follower, LagError> {
        let shared = &self.shared;
        let mut name = validate_name(&claim.name, &shared.redaction)?;
        let leader = Some(validate_name(leader, &shared.redaction)?);
        let mut registry = lock(&shared.registry);
        if registry.claimed(claim).is_some() {
            return Err(LagError::Taken(name.to_string()));
        }

        if let Some(holder) = registry.followers.get(&name).cloned() {
            match holder.claim.get() {
                None if holder.leader == leader => {
                    holder.claim.get_or_init(|| claim.clone());
                    return Ok(self.handle(holder));
                }
                Some(other) if other.name == name && claim < other => {
                    shared.rename(&mut registry, &holder, other.numbered_name())?;
                }
                _ => name = claim.numbered_name(),
            }
        }

        let entry = shared.insert(&mut registry, name, leader, Some(claim), self.now())?;
        Ok(self.handle(entry))
    }

    /// The follower of this claim; `None` if the service has unregistered it.
    pub(crate) fn claimed(&self, claim: &Claim) -> Option<Follower> {
        let entry = lock(&self.shared.registry).claimed(claim)?;
        Some(self.handle(entry))
    }

    /// Unregisters the follower of this claim. Numbered followers keep their names, because it may
    /// return.
    pub(crate) fn release(&self, claim: &Claim) {
        let mut registry = lock(&self.shared.registry);
        if let Some(entry) = registry.claimed(claim) {
            self.shared.remove(&mut registry, &entry);
        }
    }

    /// Gives each free name to the strongest claim, so that a source can replace a stopped one.
    pub(crate) fn reassign_free_names(&self) {
        let mut registry = lock(&self.shared.registry);
        let entries = registry.followers.values();
        let mut numbered: Vec<_> = entries
            .filter_map(|entry| Some((entry.claim.get()?, entry)))
            .filter(|(claim, entry)| claim.name != entry.name)
            .map(|(claim, entry)| (claim.clone(), Arc::clone(entry)))
            .collect();
        numbered.sort_by(|(claim, _), (other, _)| claim.cmp(other));

        for (claim, entry) in numbered {
            // If the name is taken, the follower keeps its number.
            let _ = self.shared.rename(&mut registry, &entry, claim.name);
        }
    }
}

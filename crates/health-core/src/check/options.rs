//! Options that several types have: checks and reporters, and ready-made checks.

/// The options that [`Registration`](crate::Registration) and [`ReporterSpec`](crate::ReporterSpec) share, as
/// methods of a type with the field `spec`.
macro_rules! common_options {
    () => {
        /// A description for people; at most 512 bytes.
        pub fn description(mut self, description: impl Into<String>) -> Self {
            self.spec.description = description.into();
            self
        }

        /// While it fails, the node is unhealthy and not ready.
        pub fn critical(self) -> Self {
            self.impact(crate::Impact::Critical)
        }

        /// It can only degrade the node; the default.
        pub fn non_critical(self) -> Self {
            self.impact(crate::Impact::NonCritical)
        }

        /// It is shown, but does not count.
        pub fn informational(self) -> Self {
            self.impact(crate::Impact::Informational)
        }

        /// Its impact on the node.
        pub fn impact(mut self, impact: crate::Impact) -> Self {
            self.spec.impact = impact;
            self
        }

        /// The probes for which it counts, instead of health and readiness.
        pub fn probes(mut self, probes: crate::Probes) -> Self {
            // `live` and `startup` may have been called first.
            let added = [crate::Probe::Live, crate::Probe::Startup].into_iter();
            let added = added.filter(|probe| self.spec.probes.contains(*probe));
            self.spec.probes = added.fold(probes, crate::Probes::with);
            self
        }

        /// Counts for liveness too: while it is unhealthy, liveness fails. Only for faults that a restart
        /// repairs. A dependency in liveness is a restart loop.
        pub fn live(mut self) -> Self {
            self.spec.probes = self.spec.probes.with(crate::Probe::Live);
            self
        }

        /// The node is starting until this check has passed once.
        pub fn startup(mut self) -> Self {
            self.spec.probes = self.spec.probes.with(crate::Probe::Startup);
            self
        }

        /// While it fails, the node becomes unready only if at most `budget` of the replicas fail it too. The check
        /// must be [`critical`](Self::critical), and the node must have joined a cluster.
        pub fn within(mut self, budget: crate::model::spec::Budget) -> Self {
            self.spec.budget = Some(budget);
            self
        }

        /// How many past results are kept: at most 10,000, at least the last one.
        pub fn history(mut self, runs: usize) -> Self {
            self.spec.history = runs;
            self
        }

        /// Adds a tag, by which groups find it.
        pub fn tag(mut self, tag: impl Into<String>) -> Self {
            self.spec.tags.push(tag.into());
            self
        }
    };
}
pub(crate) use common_options;

/// Adds the options of [`Registration`](crate::Registration) to a type that converts into one:
/// `check.critical()` is `Registration::from(check).critical()`.
#[doc(hidden)]
#[macro_export]
macro_rules! registration_options {
    ($check:ty $(, $parameter:ident: $bound:path)?) => {
        /// Options. Each turns the check into a [`Registration`](health_core::Registration),
        /// so they come after the options that are specific to this check.
        impl$(<$parameter: $bound>)? $check {
            $crate::registration_options! { @methods
                /// Registers it under another name.
                named(name: impl Into<String>);
                /// A description for people; at most 512 bytes.
                description(description: impl Into<String>);
                /// While it fails, the node is unhealthy and not ready.
                critical();
                /// It can only degrade the node.
                non_critical();
                /// It is shown, but does not count.
                informational();
                /// Its impact on the node.
                impact(impact: $crate::Impact);
                /// While it fails, the node becomes unready only within the cluster's `budget`.
                within(budget: $crate::model::Budget);
                /// The probes for which it counts, instead of health and readiness.
                probes(probes: $crate::Probes);
                /// Counts for liveness too. Only for faults that a restart repairs.
                live();
                /// The node is starting until this check has passed once.
                startup();
                /// Runs once every `interval`.
                interval(interval: ::std::time::Duration);
                /// How long one run may take.
                timeout(timeout: ::std::time::Duration);
                /// `down` worse results in a row lower the status, `up` better ones raise it.
                thresholds(down: u32, up: u32);
                /// How soon a result that disagrees with the status is checked again.
                confirm_interval(interval: ::std::time::Duration);
                /// Waits this long before the first run.
                initial_delay(delay: ::std::time::Duration);
                /// Delays each start by a varying time below `jitter`.
                jitter(jitter: ::std::time::Duration);
                /// A result older than this is stale.
                max_age(max_age: ::std::time::Duration);
                /// How many past runs are kept.
                history(runs: usize);
                /// Adds a tag, by which groups find it.
                tag(tag: impl Into<String>);
                /// It is shown, but does not run or count until it is enabled.
                disabled();
                /// Overrides options with those of the service's configuration.
                configure(config: &$crate::CheckConfig);
            }
        }
    };
    (@methods $(
        #[doc = $doc:literal]
        $method:ident($($argument:ident: $type:ty),*);
    )*) => {
        $(
            #[doc = $doc]
            pub fn $method(self, $($argument: $type),*) -> $crate::Registration {
                $crate::Registration::from(self).$method($($argument),*)
            }
        )*
    };
}

#[cfg(test)]
#[allow(unreachable_pub, reason = "a ready-made check of this test alone")]
mod tests {
    use std::time::Duration;

    use crate::{Impact, Probe, Probes, Registration, check_fn};

    struct Ready;

    impl From<Ready> for Registration {
        fn from(_: Ready) -> Self {
            check_fn("ready-made", |_| async {}).timeout(Duration::from_secs(7))
        }
    }

    registration_options!(Ready);

    #[test]
    fn an_option_of_a_check_is_that_of_its_registration() {
        let second = Duration::from_secs(1);
        let spec = |registration: Registration| registration.spec;
        assert_eq!(spec(Ready.named("other")).name, "other");
        assert_eq!(spec(Ready.description("words")).description, "words");
        assert_eq!(spec(Ready.critical()).impact, Impact::Critical);
        assert_eq!(spec(Ready.non_critical()).impact, Impact::NonCritical);
        assert_eq!(spec(Ready.informational()).impact, Impact::Informational);
        assert_eq!(spec(Ready.probes(Probes::NONE)).probes, Probes::NONE);
        assert!(spec(Ready.live()).probes.contains(Probe::Live));
        let only_live = spec(Ready.live().probes(Probes::NONE));
        assert_eq!(only_live.probes, Probes::NONE.with(Probe::Live));
        assert!(spec(Ready.startup()).probes.contains(Probe::Startup));
        assert_eq!(spec(Ready.interval(second)).interval, second);
        assert_eq!(spec(Ready.timeout(second)).timeout, second);
        assert_eq!(spec(Ready.thresholds(3, 2)).thresholds.down, 3);
        let confirming = spec(Ready.confirm_interval(second));
        assert_eq!(confirming.confirm_interval, Some(second));
        assert_eq!(spec(Ready.initial_delay(second)).initial_delay, second);
        assert_eq!(spec(Ready.jitter(second)).jitter, second);
        assert_eq!(spec(Ready.max_age(second)).max_age, Some(second));
        assert_eq!(spec(Ready.history(5)).history, 5);
        assert_eq!(spec(Ready.tag("intake")).tags, ["intake"]);
        assert!(!spec(Ready.disabled()).enabled);
        assert_eq!(
            spec(Ready.impact(Impact::Critical)).impact,
            Impact::Critical
        );
        assert!(
            spec(Ready.within(crate::model::Budget::new(0.3)))
                .budget
                .is_some()
        );
        // The defaults of the check stay.
        let empty = crate::CheckConfig::default();
        assert_eq!(spec(Ready.configure(&empty)), spec(Ready.into()));
        assert_eq!(spec(Ready.critical()).timeout, Duration::from_secs(7));
    }
}

//! The macros that turn the lists in `mod.rs` into types.

/// Defines `Cause` from the types that implement `Behaviour`.
macro_rules! causes {
    ($($variant:ident($details:ty),)+) => {
        /// A documented behaviour of Kafka that can explain anomalies, with the details of one occurrence.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Cause { $($variant($details),)+ }

        $(impl From<$details> for Cause {
            fn from(details: $details) -> Cause {
                Cause::$variant(details)
            }
        })+

        impl Cause {
            /// Returns every situation in which a cause occurs, in the order of [`CauseKind::ALL`].
            pub fn situations() -> Vec<CauseRow> {
                let mut all = [$(<$details>::SITUATIONS),+].concat();
                broker::collections::sort_by_key(&mut all, |row| row.kind);
                all
            }

            /// Returns the [limits](Behaviour::LIMITS) of all causes.
            pub fn limits() -> Vec<&'static str> {
                [$(<$details>::LIMITS),+].concat()
            }

            /// See [`Behaviour::kind`].
            pub fn kind(&self) -> CauseKind {
                match self { $(Cause::$variant(details) => details.kind(),)+ }
            }

            /// See [`Behaviour::explains`].
            pub fn explains(&self) -> Explains {
                match self { $(Cause::$variant(details) => details.explains(),)+ }
            }

            /// See [`Behaviour::text`].
            pub fn text(&self) -> String {
                match self { $(Cause::$variant(details) => details.text(),)+ }
            }

            /// Returns whether another run shows the same behaviour: the same variant of the same cause, after the same
            /// kind of outage. Hosts, partitions, counts and the values of limits may differ.
            pub fn is_similar_to(&self, other: &Cause) -> bool {
                self.outage() == other.outage() && match (self, other) {
                    $((Cause::$variant(this), Cause::$variant(other)) => same_variant(this, other),)+
                    _ => false,
                }
            }
        }
    };
}

/// Defines `Detectors`, which calls the listed detectors in their order.
macro_rules! detectors {
    ($($name:ident: $detector:ty,)+) => {
        /// All detectors.
        #[derive(Debug, Default)]
        pub struct Detectors { $(pub $name: $detector,)+ }

        impl Detector for Detectors {
            fn start(config: &CheckerConfig, labels: &mut Labels) {
                $(<$detector>::start(config, labels);)+
            }

            fn observe(&mut self, observed: Observed<'_>, context: &Context, labels: &mut Labels) {
                $(self.$name.observe(observed, context, labels);)+
            }


            fn finish(&self, end: &EndOfRun, context: &Context, model: &Model, labels: &mut Labels) {
                $(self.$name.finish(end, context, model, labels);)+
            }
        }
    };
}

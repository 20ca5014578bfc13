//! Deserializes a section of the service's configuration.

/// Implements `Deserialize` for `$section` through `$keys`, a type with `#[serde(remote)]`. Null
/// gives the default, because that is how YAML reads a section whose keys are all commented out.
///
/// An `Option` would do the same, but it swallows all errors under `#[serde(flatten)]`.
#[doc(hidden)]
#[macro_export]
macro_rules! deserialize_section {
    ($section:ty, $keys:ty) => {
        impl<'de> ::serde::Deserialize<'de> for $section {
            fn deserialize<D: ::serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                use ::serde::de::value::MapAccessDeserializer;
                use ::serde::de::{Error, MapAccess, Visitor};

                struct SectionVisitor;

                impl<'de> Visitor<'de> for SectionVisitor {
                    type Value = $section;

                    fn expecting(&self, f: &mut ::std::fmt::Formatter<'_>) -> ::std::fmt::Result {
                        f.write_str("a section with keys")
                    }

                    fn visit_unit<E: Error>(self) -> Result<$section, E> {
                        Ok(<$section>::default())
                    }

                    fn visit_none<E: Error>(self) -> Result<$section, E> {
                        self.visit_unit()
                    }

                    fn visit_map<A: MapAccess<'de>>(self, keys: A) -> Result<$section, A::Error> {
                        <$keys>::deserialize(MapAccessDeserializer::new(keys))
                    }
                }

                from.deserialize_any(SectionVisitor)
            }
        }
    };
}

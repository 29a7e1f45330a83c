//! The `record!` macro, which declares a record's fields and generates its encoding.

/// Declares a struct and its encoding: the fields in Kafka's order, then the tagged fields sorted by tag. A
/// tagged field is written unless it has its type's default value.
///
/// A field in brackets exists in Kafka's format but not in the struct. Its closure computes the value to
/// write from the record, and the value is discarded on reading.
///
/// ```ignore
/// record! {
///     /// Kafka's `ExampleRecord`.
///     pub struct ExampleRecord {
///         /// The broker's id.
///         broker_id: NodeId,
///         [is_migrating_zk_broker: bool = |_| false],
///     } tagged {
///         /// The broker's log directories.
///         0 => log_dirs: Vec<Uuid>,
///     }
/// }
/// ```
macro_rules! record {
    (
        $(#[$meta:meta])* $visible:vis struct $record:ident {
            $($(#[$doc:meta])* $field:ident: $type:ty, $([$unused:ident: $untype:ty = $value:expr],)*)*
        } $(tagged {
            $($(#[$tdoc:meta])* $tag:literal => $tagged:ident: $ttype:ty,)+
        })?
    ) => {
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq, Eq)]
        $visible struct $record {
            $($(#[$doc])* pub $field: $type,)*
            $($($(#[$tdoc])* pub $tagged: $ttype,)+)?
        }

        impl $crate::records::Struct for $record {}

        impl $crate::records::Field for $record {
            fn write(&self, out: &mut $crate::records::FieldWriter) {
                $(
                    out.put(&self.$field);
                    $(out.put(&$crate::records::made_from::<_, $untype>(self, $value));)*
                )*
                out.end(&[$($(($tag, $crate::records::tagged(&self.$tagged)),)+)?]);
            }

            fn read(
                from: &mut $crate::records::FieldReader<'_>,
            ) -> Result<Self, $crate::records::Malformed> {
                $(
                    let $field = from.get()?;
                    $(let _: $untype = from.get()?;)*
                )*
                $($(let mut $tagged = <$ttype>::default();)+)?
                from.end(&mut [$($(($tag, &mut $tagged),)+)?])?;
                Ok($record { $($field,)* $($($tagged,)+)? })
            }

            fn write_struct(&self, out: &mut $crate::records::FieldWriter) {
                self.write(out);
            }

            fn read_struct(
                from: &mut $crate::records::FieldReader<'_>,
            ) -> Result<Self, $crate::records::Malformed> {
                Self::read(from)
            }
        }
    };
}
pub(crate) use record;

/// Computes the value to write for a field that exists in Kafka's format but not in the struct.
pub(crate) fn made_from<R, F>(record: &R, make: impl FnOnce(&R) -> F) -> F {
    make(record)
}

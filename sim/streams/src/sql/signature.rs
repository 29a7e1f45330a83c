//! The signatures of functions: parses their notation, and matches them with the types of arguments.

use super::syntax::{Parsed, Parser, TypeName};
use crate::functions::Header;
use crate::types::{Column, Type};

/// One overload of a function.
pub(super) struct Signature {
    parameters: Vec<Parameter>,
    pub result: TypeName,
}

pub(super) struct Parameter {
    /// The type of the argument, or of a lambda's result.
    pub kind: TypeName,
    /// The types of a lambda's parameters; empty for other arguments.
    pub inputs: Vec<TypeName>,
    is_optional: bool,
    is_repeated: bool,
}

impl Parameter {
    /// Returns whether the parameter's type has this name.
    pub fn is(&self, name: &str) -> bool {
        matches!(&self.kind, TypeName::Named(type_name, _) if type_name.text == name)
    }

    fn parse(parser: &mut Parser<'_>) -> Parsed<Parameter> {
        let inputs = if parser.eat("(") { parser.list_until(") =>", Parser::type_name)? } else { Vec::new() };
        Ok(Parameter {
            inputs,
            kind: parser.type_name()?,
            is_optional: parser.eat("?"),
            is_repeated: parser.eat("..."),
        })
    }
}

impl Signature {
    /// Returns the overloads of a function.
    pub fn of(header: &Header) -> Vec<Signature> {
        let parse = |text| {
            let parser = &mut Parser::of_statements(text)[0];
            parser.expect("(")?;
            Ok(Signature {
                parameters: parser.list_until(")", Parameter::parse)?,
                result: parser.type_name()?,
            })
        };
        header
            .signatures
            .split('|')
            .map(parse)
            .collect::<Parsed<_>>()
            .expect("the table's signatures are valid")
    }

    /// Returns the parameter of each of this many arguments, if the number is allowed.
    pub fn parameters(&self, count: usize) -> Option<Vec<&Parameter>> {
        let required = self
            .parameters
            .iter()
            .filter(|parameter| !parameter.is_optional && !parameter.is_repeated)
            .count();
        let mut extra = count.checked_sub(required)?;
        let mut all = Vec::new();
        for parameter in &self.parameters {
            let added = if parameter.is_repeated { extra } else { extra.min(parameter.is_optional.into()) };
            all.extend(std::iter::repeat_n(
                parameter,
                added + usize::from(!parameter.is_optional && !parameter.is_repeated),
            ));
            extra -= added;
        }
        (extra == 0).then_some(all)
    }
}

/// The types that the variables of a signature stand for. `DECIMAL` is the widest of the decimal arguments.
#[derive(Default)]
pub(super) struct Variables(Vec<Column>);

impl Variables {
    /// Returns whether an argument matches a type of the signature, and notes its variables. With `may_widen`, a number also
    /// matches a wider type, and a string a time.
    pub fn accept(&mut self, wanted: &TypeName, kind: &Type, may_widen: bool) -> bool {
        match (wanted, kind) {
            (_, Type::Null) => true,
            (TypeName::Array(wanted), Type::Array(element)) => self.accept(wanted, element, false),
            (TypeName::Map(wanted_key, wanted), Type::Map(key, value)) => {
                self.accept(wanted_key, key, false) && self.accept(wanted, value, false)
            }
            (TypeName::Named(name, _), _) => match name.text.as_str() {
                "ANY" => true,
                "DECIMAL" => (may_widen || matches!(kind, Type::Decimal { .. })) && self.widen_decimal(kind),
                "N" => kind.is_number() && self.assign("N", kind),
                "P" => !kind.is_nested() && self.assign("P", kind),
                "S" => matches!(kind, Type::String | Type::Bytes) && self.assign("S", kind),
                variable if variable.len() == 1 => self.assign(variable, kind),
                _ => {
                    let wanted = self.resolve(wanted);
                    let is_wider = *kind == Type::String && wanted.is_time()
                        || kind.wider(&wanted).as_ref() == Some(&wanted);
                    wanted == *kind || may_widen && is_wider
                }
            },
            _ => false,
        }
    }

    fn get(&self, variable: &str) -> Option<&Type> {
        self.0.iter().rfind(|binding| binding.name == variable).map(|binding| &binding.kind)
    }

    fn assign(&mut self, variable: &str, kind: &Type) -> bool {
        if self.get(variable).is_none() {
            self.0.push(Column::new(variable, kind.clone()));
        }
        self.get(variable) == Some(kind)
    }

    fn widen_decimal(&mut self, kind: &Type) -> bool {
        let Some((whole, scale)) = kind.digits() else { return false };
        let widest = Type::decimal(whole, scale).wider(self.get("DECIMAL").unwrap_or(kind));
        self.0.extend(widest.map(|widest| Column::new("DECIMAL", widest)));
        true
    }

    /// Returns the type that a type of the signature stands for. A variable without an argument gives [`Type::Null`].
    pub fn resolve(&self, wanted: &TypeName) -> Type {
        match wanted {
            TypeName::Array(element) => Type::Array(self.resolve(element).into()),
            TypeName::Map(key, value) => Type::Map(self.resolve(key).into(), self.resolve(value).into()),
            TypeName::Struct(fields) => Type::Struct(
                fields.iter().map(|(name, kind)| Column::new(&name.text, self.resolve(kind))).collect(),
            ),
            TypeName::Named(name, scale) => match (name.text.as_str(), self.get(&name.text), &scale[..]) {
                ("PATTERN" | "REGEX", ..) => Type::String,
                ("UNIT", ..) => Type::Bigint,
                (_, Some(decimal), &[scale]) => {
                    Type::decimal(decimal.digits().map_or(0, |(whole, _)| whole), scale)
                }
                (_, Some(kind), _) => kind.clone(),
                (name, None, _) => Type::NAMED
                    .into_iter()
                    .find(|(type_name, _)| *type_name == name)
                    .map_or(Type::Null, |(_, kind)| kind),
            },
        }
    }
}

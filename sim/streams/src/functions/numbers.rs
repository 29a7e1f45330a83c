//! Functions of numbers.
//!
//! The methods of `f64` differ between platforms. `libm` has the algorithms that Java uses for most functions, and `pxfm` rounds
//! correctly, as Java's own code for the others nearly always does.

use bigdecimal::RoundingMode;

use super::Arguments;
use crate::cast::{MAX_PRECISION, cast};
use crate::types::Type;
use crate::value::Value;

functions! {
    "ABS" "(N) N" "The absolute value." |a| absolute(a)?;
    "ACOS" "(DOUBLE) DOUBLE" "The inverse cosine, in radians." |a| libm::acos(a.number(0)?);
    "ASIN" "(DOUBLE) DOUBLE" "The inverse sine, in radians." |a| libm::asin(a.number(0)?);
    "ATAN" "(DOUBLE) DOUBLE" "The inverse tangent, in radians." |a| libm::atan(a.number(0)?);
    "ATAN2" "(DOUBLE, DOUBLE) DOUBLE" "The angle of the point (y, x), in radians." |a| libm::atan2(a.number(0)?, a.number(1)?);
    "CBRT" "(DOUBLE) DOUBLE" "The cube root." |a| libm::cbrt(a.number(0)?);
    "CEIL" "(N) N" "The lowest whole number that is not below the argument." |a| round(a, RoundingMode::Ceiling)?;
    "COS" "(DOUBLE) DOUBLE" "The cosine of an angle in radians." |a| pxfm::f_cos(a.number(0)?);
    "COSH" "(DOUBLE) DOUBLE" "The hyperbolic cosine." |a| libm::cosh(a.number(0)?);
    "COT" "(DOUBLE) DOUBLE" "The cotangent of an angle in radians." |a| 1.0 / pxfm::f_tan(a.number(0)?);
    "DEGREES" "(DOUBLE) DOUBLE" "Converts radians to degrees." |a| a.number(0)?.to_degrees();
    "EXP" "(DOUBLE) DOUBLE" "The exponential function." |a| pxfm::f_exp(a.number(0)?);
    "FLOOR" "(N) N" "The highest whole number that is not above the argument." |a| round(a, RoundingMode::Floor)?;
    "GEO_DISTANCE" "(DOUBLE, DOUBLE, DOUBLE, DOUBLE, STRING?) DOUBLE"
        "The great-circle distance between two pairs of latitude and longitude, in `KM` (the default) or `MILES`." |a| distance(a)?;
    "GREATEST" "(INT, INT...) INT | (BIGINT, BIGINT...) BIGINT | (DECIMAL, DECIMAL...) DECIMAL | (DOUBLE, DOUBLE...) DOUBLE | (DATE, DATE...) DATE \
         | (TIME, TIME...) TIME | (TIMESTAMP, TIMESTAMP...) TIMESTAMP | (S, S...) S"
        "The highest argument that is not null." |a| as_result(a, &a.known(0).max()?)?;
    "LEAST" "(INT, INT...) INT | (BIGINT, BIGINT...) BIGINT | (DECIMAL, DECIMAL...) DECIMAL | (DOUBLE, DOUBLE...) DOUBLE | (DATE, DATE...) DATE \
         | (TIME, TIME...) TIME | (TIMESTAMP, TIMESTAMP...) TIMESTAMP | (S, S...) S"
        "The lowest argument that is not null." |a| as_result(a, &a.known(0).min()?)?;
    "LN" "(DOUBLE) DOUBLE" "The natural logarithm." |a| pxfm::f_log(a.number(0)?);
    "LOG" "(DOUBLE, DOUBLE?) DOUBLE" "The natural logarithm, or that of the second argument to the base of the first." |a| logarithm(a)?;
    "PI" "() DOUBLE" "The number π." |_| std::f64::consts::PI;
    "POWER" "(DOUBLE, DOUBLE) DOUBLE" "The first argument to the power of the second." |a| pxfm::f_pow(a.number(0)?, a.number(1)?);
    "RADIANS" "(DOUBLE) DOUBLE" "Converts degrees to radians." |a| a.number(0)?.to_radians();
    "ROUND" "(INT) BIGINT | (BIGINT) BIGINT | (DOUBLE) BIGINT | (DOUBLE, INT) DOUBLE | (DECIMAL) DECIMAL(0) | (DECIMAL, INT) DECIMAL"
        "Rounds to a number of decimal places, by default 0. A half is rounded towards positive infinity."
        |a| round(a, if a.number(0)? < 0.0 { RoundingMode::HalfDown } else { RoundingMode::HalfUp })?;
    "SIGN" "(DOUBLE) INT" "-1, 0 or 1." |a| a.number(0)?.partial_cmp(&0.0).map_or(0, |order| order as i64);
    "SIN" "(DOUBLE) DOUBLE" "The sine of an angle in radians." |a| pxfm::f_sin(a.number(0)?);
    "SINH" "(DOUBLE) DOUBLE" "The hyperbolic sine." |a| libm::sinh(a.number(0)?);
    "SQRT" "(DOUBLE) DOUBLE" "The square root." |a| a.number(0)?.sqrt();
    "TAN" "(DOUBLE) DOUBLE" "The tangent of an angle in radians." |a| pxfm::f_tan(a.number(0)?);
    "TANH" "(DOUBLE) DOUBLE" "The hyperbolic tangent." |a| libm::tanh(a.number(0)?);
    "TRUNC" "(INT) BIGINT | (BIGINT) BIGINT | (DOUBLE) BIGINT | (DOUBLE, INT) DOUBLE | (DECIMAL) DECIMAL(0) | (DECIMAL, INT) DECIMAL"
        "Rounds towards zero, to a number of decimal places that is 0 by default." |a| round(a, RoundingMode::Down)?;
}

fn absolute(a: &Arguments<'_>) -> Option<Value> {
    match &a[0] {
        Value::Int(number) => as_result(a, &number.wrapping_abs().into()),
        Value::Decimal(number) => Some(number.abs().into()),
        other => Some(other.number()?.abs().into()),
    }
}

/// Converts a number to the type of the result. A decimal gets that type's scale, but may have too many digits for it.
fn as_result(a: &Arguments<'_>, value: &Value) -> Option<Value> {
    match &a.call.result {
        Type::Decimal { scale, .. } => Some(value.decimal()?.with_scale((*scale).into()).into()),
        kind if kind.is_number() => cast(value, kind, kind),
        _ => Some(value.clone()),
    }
}

fn round(a: &Arguments<'_>, mode: RoundingMode) -> Option<Value> {
    let places = a.int_or(1, 0)?.clamp(-i64::from(MAX_PRECISION), MAX_PRECISION.into());
    let rounded =
        a[0].decimal().map_or_else(|| a[0].clone(), |number| number.with_scale_round(places, mode).into());
    // A double that is too large for an integer gives the highest one.
    as_result(a, &if *a.kind(0) == Type::Double { rounded.number()?.into() } else { rounded })
}

fn logarithm(a: &Arguments<'_>) -> Option<f64> {
    let first = a.number(0)?;
    let Some(value) = a.get(1) else { return Some(pxfm::f_log(first)) };
    let result = pxfm::f_log(value.number()?) / pxfm::f_log(first);
    Some(if first <= 0.0 || first == 1.0 { f64::NAN } else { result })
}

/// Applies the haversine formula.
fn distance(a: &Arguments<'_>) -> Option<f64> {
    let angle = |n, limit| a.number(n).filter(|degrees| degrees.abs() <= limit);
    let latitudes = [angle(0, 90.0)?, angle(2, 90.0)?];
    let longitudes = [angle(1, 180.0)?, angle(3, 180.0)?];
    let radius = match a.text_or(4, "").unwrap_or("").trim().to_lowercase().trim_end_matches('s') {
        "" | "km" | "kilometer" | "kilometre" => 6371.0,
        "mi" | "mile" => 3959.0,
        _ => return None,
    };
    let haversine = |[from, to]: [f64; 2]| pxfm::f_pow(pxfm::f_sin((to - from).to_radians() / 2.0), 2.0);
    let cosines = latitudes.map(|latitude| pxfm::f_cos(latitude.to_radians()));
    Some(
        2.0 * libm::asin((haversine(latitudes) + haversine(longitudes) * cosines[0] * cosines[1]).sqrt())
            * radius,
    )
}

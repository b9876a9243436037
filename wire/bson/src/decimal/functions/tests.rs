use super::*;

fn decimal(text: &str) -> Decimal {
    text.parse().unwrap_or_else(|_| panic!("{text}"))
}

type Function = fn(Decimal) -> Decimal;

/// Expected values come from MongoDB where available, and are otherwise the correctly rounded
/// results.
#[test]
fn functions_are_accurate_to_34_digits() {
    for (name, function, x, result) in [
        ("exp", Decimal::exp as Function, "1", "2.718281828459045235360287471352662"),
        ("exp", Decimal::exp, "-1", "0.3678794411714423215955237701614609"),
        ("exp", Decimal::exp, "-0", "1"),
        ("exp", Decimal::exp, "1E+6144", "Infinity"),
        ("exp", Decimal::exp, "-1E+6144", "0E-6176"),
        ("ln", Decimal::ln, "2.718281828459045", "0.9999999999999999134157889710887611"),
        ("ln", Decimal::ln, "10", "2.302585092994045684017991454684364"),
        ("ln", Decimal::ln, "1", "0"),
        ("ln", Decimal::ln, "0", "-Infinity"),
        ("ln", Decimal::ln, "-1", "NaN"),
        ("log10", Decimal::log10, "1E-6176", "-6176"),
        ("log10", Decimal::log10, "9.999999999999999999999999999999999E+6144", "6145"),
        ("log10", Decimal::log10, "1.0", "0"),
        ("log10", Decimal::log10, "2", "0.3010299956639811952137388947244930"),
        ("sqrt", Decimal::sqrt, "2", "1.414213562373095048801688724209698"),
        ("sqrt", Decimal::sqrt, "4", "2"),
        ("sqrt", Decimal::sqrt, "4.00", "2.0"),
        ("sqrt", Decimal::sqrt, "1E+3", "31.62277660168379331998893544432719"),
        ("sqrt", Decimal::sqrt, "1E+4", "1E+2"),
        ("sqrt", Decimal::sqrt, "0.25", "0.5"),
        ("sqrt", Decimal::sqrt, "-0", "-0"),
        ("sqrt", Decimal::sqrt, "-1", "NaN"),
        (
            "sqrt",
            Decimal::sqrt,
            "9.999999999999999999999999999999999E+6144",
            "3.162277660168379331998893544432718E+3072",
        ),
        ("sin", Decimal::sin, "1", "0.8414709848078965066525023216302990"),
        ("sin", Decimal::sin, "-0", "-0"),
        ("cos", Decimal::cos, "0", "1"),
        ("cos", Decimal::cos, "1", "0.5403023058681397174009366074429766"),
        ("tan", Decimal::tan, "1", "1.557407724654902230506974807458360"),
        ("asin", Decimal::asin, "1", "1.570796326794896619231321691639751"),
        ("acos", Decimal::acos, "-1", "3.141592653589793238462643383279503"),
        ("atan", Decimal::atan, "Infinity", "1.570796326794896619231321691639751"),
        ("atan", Decimal::atan, "-1", "-0.7853981633974483096156608458198757"),
        ("sinh", Decimal::sinh, "1", "1.175201193643801456882381850595601"),
        ("sinh", Decimal::sinh, "-1E+9", "-Infinity"),
        ("cosh", Decimal::cosh, "1", "1.543080634815243778477905620757062"),
        ("tanh", Decimal::tanh, "1", "0.7615941559557648881194582826047936"),
        ("tanh", Decimal::tanh, "-Infinity", "-1"),
        ("asinh", Decimal::asinh, "1", "0.8813735870195430252326093249797923"),
        ("acosh", Decimal::acosh, "2", "1.316957896924816708625046347307968"),
        ("acosh", Decimal::acosh, "1", "0"),
        ("atanh", Decimal::atanh, "0.5", "0.5493061443340548456976226184612628"),
        ("atanh", Decimal::atanh, "-1", "-Infinity"),
        ("atanh", Decimal::atanh, "2", "NaN"),
    ] {
        assert_eq!(function(decimal(x)).to_string(), result, "{name} of {x}");
    }
}

#[test]
fn powers_are_padded_to_34_digits() {
    for (base, exponent, power) in [
        ("2", "3", "8.000000000000000000000000000000000"),
        ("2", "10", "1024.000000000000000000000000000000"),
        ("0.5", "2", "0.2500000000000000000000000000000000"),
        ("2", "0.5", "1.414213562373095048801688724209698"),
        ("1.1", "2", "1.210000000000000000000000000000000"),
        ("-2", "3", "-8.000000000000000000000000000000000"),
        ("-2", "0.5", "NaN"),
        ("10", "-3", "0.001000000000000000000000000000000000"),
        ("0", "0", "1.000000000000000000000000000000000"),
        ("0", "2", "0E-6176"),
        ("10", "1E+30", "Infinity"),
        ("-10", "9999999", "-Infinity"),
        ("0.1", "1E+30", "0E-6176"),
        ("2", "Infinity", "Infinity"),
        ("0.5", "Infinity", "0E-6176"),
        ("0.5", "-Infinity", "Infinity"),
        ("1", "Infinity", "1.000000000000000000000000000000000"),
        ("Infinity", "2", "Infinity"),
        ("NaN", "2", "NaN"),
    ] {
        let result = decimal(base).pow(decimal(exponent)).to_string();
        assert_eq!(result, power, "{base} to the power of {exponent}");
    }
}

#[test]
fn atan2_covers_all_quadrants() {
    for (y, x, angle) in [
        ("0", "1", "0"),
        ("0", "-1", "3.141592653589793238462643383279503"),
        ("-0", "-1", "-3.141592653589793238462643383279503"),
        ("1", "0", "1.570796326794896619231321691639751"),
        ("1", "1", "0.7853981633974483096156608458198757"),
        ("-1", "-1", "-2.356194490192344928846982537459627"),
        ("Infinity", "Infinity", "0.7853981633974483096156608458198757"),
        ("5", "Infinity", "0"),
        ("5", "-Infinity", "3.141592653589793238462643383279503"),
        ("0", "0", "0"),
        ("NaN", "1", "NaN"),
    ] {
        let result = decimal(y).atan2(decimal(x)).to_string();
        assert_eq!(result, angle, "{y} over {x}");
    }
}

/// Checks trigonometric functions at the extremes of Decimal128, where range reduction needs
/// thousands of digits of pi.
#[test]
fn extreme_operands_give_finite_results() {
    let largest = decimal("9.999999999999999999999999999999999E+6144");
    for function in [Decimal::sin, Decimal::cos, Decimal::tan as Function] {
        assert!(function(largest).is_finite());
    }
    let smallest = decimal("1E-6176");
    for function in [Decimal::sin, Decimal::asin, Decimal::atanh, Decimal::sinh as Function] {
        assert_eq!(function(smallest), smallest);
    }
}

//! Tests of numeric operators.

use super::*;
use quire_bson::bson;

const BIG: i64 = i64::MAX;

#[test]
fn arithmetic_uses_narrowest_type() {
    assert_values(
        doc! { "i": i32::MAX, "l": BIG, "d": 0.5, "when": date(1000), "s": "x" },
        [
            (bson!({ "$add": [1, 2] }), bson!(3)),
            (bson!({ "$add": ["$i", 1] }), bson!(2_147_483_648_i64)),
            (bson!({ "$add": ["$l", 1] }), bson!(9_223_372_036_854_775_808.0)),
            (bson!({ "$add": ["$d", 1] }), bson!(1.5)),
            (bson!({ "$add": [decimal("1.1"), 1] }), decimal("2.1")),
            (bson!({ "$add": ["$when", 500] }), date(1500)),
            (bson!({ "$add": [0.6, "$when"] }), date(1001)),
            (bson!({ "$add": ["$gone", 1] }), Bson::Null),
            (bson!({ "$add": ["$i", 1, -1] }), bson!(i32::MAX)),
            (bson!({ "$add": [0.1, 0.2, 0.3] }), bson!(0.1 + 0.2 + 0.3)),
            (bson!({ "$add": [] }), bson!(0)),
            (bson!({ "$subtract": [5, 7] }), bson!(-2)),
            (bson!({ "$subtract": ["$when", date(400)] }), bson!(600_i64)),
            (bson!({ "$subtract": ["$when", 400] }), date(600)),
            (bson!({ "$subtract": ["$gone", 400] }), Bson::Null),
            (bson!({ "$multiply": [2, 3, 0.5] }), bson!(3.0)),
            (bson!({ "$multiply": ["$i", 2] }), bson!(4_294_967_294_i64)),
            (bson!({ "$divide": [7, 2] }), bson!(3.5)),
            (bson!({ "$divide": [6, 2] }), bson!(3.0)),
            (bson!({ "$mod": [-7, 3] }), bson!(-1)),
            (bson!({ "$mod": [7.5, 2] }), bson!(1.5)),
            (bson!({ "$mod": [7, 2.0] }), bson!(1.0)),
            (bson!({ "$abs": -3 }), bson!(3)),
            (bson!({ "$abs": i32::MIN }), bson!(2_147_483_648_i64)),
        ],
    );
}

#[test]
fn arithmetic_rejects_invalid_operands() {
    assert_errors(
        doc! { "s": "x", "when": date(0) },
        [
            (
                bson!({ "$add": ["$s", 1] }),
                14,
                "$add only supports numeric or date types, not string",
            ),
            (
                bson!({ "$add": ["$when", "$when"] }),
                16612,
                "only one date allowed in an $add expression",
            ),
            (bson!({ "$subtract": ["$s", 1] }), 14, "can't $subtract int from string"),
            (
                bson!({ "$multiply": [2, "$s"] }),
                14,
                "$multiply only supports numeric types, not string",
            ),
            (bson!({ "$divide": [1, 0] }), 2, "can't $divide by zero"),
            (
                bson!({ "$divide": ["$s", 1] }),
                14,
                "$divide only supports numeric types, not string and int",
            ),
            (bson!({ "$mod": [1, 0] }), 16610, "can't $mod by zero"),
            (bson!({ "$mod": [1, decimal("0")] }), 5_733_415, "can't $mod by zero"),
            (
                bson!({ "$mod": ["$s", 1] }),
                16611,
                "$mod only supports numeric types, not string and int",
            ),
            (bson!({ "$abs": i64::MIN }), 28680, "can't take $abs of long long min"),
            (bson!({ "$abs": "$s" }), 28765, "$abs only supports numeric types, not string"),
        ],
    );
}

#[test]
fn rounding_is_half_even_and_keeps_type() {
    assert_values(
        doc! {},
        [
            (bson!({ "$round": [2.5] }), bson!(2.0)),
            (bson!({ "$round": [3.5, 0] }), bson!(4.0)),
            (bson!({ "$round": [1.005, 2] }), bson!(1.0)),
            (bson!({ "$round": [1.25, 1] }), bson!(1.2)),
            (bson!({ "$round": [15, -1] }), bson!(20)),
            (bson!({ "$round": [25, -1] }), bson!(20)),
            (bson!({ "$round": [-26, -1] }), bson!(-30)),
            (bson!({ "$round": [decimal("1.15"), 1] }), decimal("1.2")),
            (
                bson!({ "$round": [decimal("1.5"), 40] }),
                decimal("1.500000000000000000000000000000000"),
            ),
            (
                bson!({ "$trunc": decimal("-1E+40") }),
                decimal("-1.000000000000000000000000000000000E+40"),
            ),
            (bson!({ "$trunc": [-1.99] }), bson!(-1.0)),
            (bson!({ "$trunc": [1.29, 1] }), bson!(1.2)),
            (bson!({ "$trunc": [1234, -2] }), bson!(1200)),
            (bson!({ "$ceil": 1.2 }), bson!(2.0)),
            (bson!({ "$ceil": 7 }), bson!(7)),
            (bson!({ "$floor": -1.2 }), bson!(-2.0)),
            (bson!({ "$floor": "$gone" }), Bson::Null),
            (bson!({ "$floor": decimal("Infinity") }), decimal("NaN")),
            (bson!({ "$trunc": decimal("Infinity") }), decimal("Infinity")),
        ],
    );
    assert_errors(
        doc! { "s": "x" },
        [
            (bson!({ "$floor": "$s" }), 28765, "$floor only supports numeric types, not string"),
            (
                bson!({ "$round": [1.5, 101] }),
                51083,
                "cannot apply $round with precision value 101 value must be in [-20, 100]",
            ),
            (
                bson!({ "$round": [1.5, 0.5] }),
                51082,
                "precision argument to  $round must be a integral value",
            ),
            (bson!({ "$round": "$s" }), 51081, "$round only supports numeric types, not string"),
            (
                bson!({ "$trunc": [1.5, "$s"] }),
                16004,
                "can't convert from BSON type string to long",
            ),
            (
                bson!({ "$round": [1.5, f64::INFINITY] }),
                31109,
                "Can't coerce out of range value inf to long",
            ),
            (
                bson!({ "$round": [i64::MAX, -1] }),
                51080,
                "invalid conversion from Decimal128 result in $round resulting from arguments: \
                 [9223372036854775807, -1]",
            ),
        ],
    );
}

#[test]
fn integer_powers_are_exact_until_overflow() {
    assert_values(
        doc! {},
        [
            (bson!({ "$pow": [2, 10] }), bson!(1024)),
            (bson!({ "$pow": [2, 40] }), bson!(1_099_511_627_776_i64)),
            (bson!({ "$pow": [2, 64] }), bson!(18_446_744_073_709_551_616.0)),
            (bson!({ "$pow": [2, -1] }), bson!(0.5)),
            (bson!({ "$pow": [-1, 3] }), bson!(-1)),
            (bson!({ "$pow": [2.0, 3] }), bson!(8.0)),
            (
                bson!({ "$pow": [decimal("1.1"), 2] }),
                decimal("1.210000000000000000000000000000000"),
            ),
            (bson!({ "$sqrt": 16 }), bson!(4.0)),
            (bson!({ "$exp": 0 }), bson!(1.0)),
            (bson!({ "$ln": 1 }), bson!(0.0)),
            (bson!({ "$log10": 1000 }), bson!(3.0)),
            (bson!({ "$log": [8, 2] }), bson!(3.0)),
            (bson!({ "$sqrt": null }), Bson::Null),
            (bson!({ "$sqrt": decimal("2") }), decimal("1.414213562373095048801688724209698")),
            (bson!({ "$log": [decimal("64"), 2] }), decimal("5.999999999999999999999999999999999")),
        ],
    );
    assert_errors(
        doc! {},
        [
            (
                bson!({ "$pow": [0, -1] }),
                28764,
                "$pow cannot take a base of 0 and a negative exponent",
            ),
            (bson!({ "$pow": ["x", 1] }), 28762, "$pow's base must be numeric, not string"),
            (bson!({ "$sqrt": -1 }), 28714, "$sqrt's argument must be greater than or equal to 0"),
            (bson!({ "$ln": 0 }), 28766, "$ln's argument must be a positive number, but is 0"),
            (
                bson!({ "$log": [1, 1] }),
                28759,
                "$log's base must be a positive number not equal to 1, but is 1",
            ),
        ],
    );
}

#[test]
fn trigonometry_checks_domain() {
    assert_values(
        doc! {},
        [
            (bson!({ "$sin": 0 }), bson!(0.0)),
            (bson!({ "$cos": 0 }), bson!(1.0)),
            (bson!({ "$atan2": [0, 1] }), bson!(0.0)),
            (bson!({ "$degreesToRadians": 180 }), bson!(std::f64::consts::PI)),
            (bson!({ "$tanh": null }), Bson::Null),
            (bson!({ "$sin": decimal("1") }), decimal("0.8414709848078965066525023216302990")),
            (
                bson!({ "$degreesToRadians": decimal("180") }),
                decimal("3.141592653589793238462643383279503"),
            ),
        ],
    );
    assert_errors(
        doc! {},
        [
            (bson!({ "$acos": 2 }), 50989, "cannot apply $acos to 2, value must be in [-1,1]"),
            (bson!({ "$acosh": 0 }), 50989, "cannot apply $acosh to 0, value must be in [1,inf]"),
            (
                bson!({ "$cos": f64::INFINITY }),
                50989,
                "cannot apply $cos to inf, value must be in (-inf,inf)",
            ),
            (bson!({ "$sin": "x" }), 28765, "$sin only supports numeric types, not string"),
        ],
    );
}

#[test]
fn bitwise_operators_require_integers() {
    assert_values(
        doc! {},
        [
            (bson!({ "$bitAnd": [12, 10] }), bson!(8)),
            (bson!({ "$bitOr": [12, 3_i64] }), bson!(15_i64)),
            (bson!({ "$bitXor": [12, 10] }), bson!(6)),
            (bson!({ "$bitNot": 0 }), bson!(-1)),
            (bson!({ "$bitAnd": [] }), bson!(-1)),
            (bson!({ "$bitOr": [1, null] }), Bson::Null),
        ],
    );
    assert_errors(
        doc! {},
        [
            (bson!({ "$bitAnd": [1.5] }), 14, "$bitAnd only supports int and long operands."),
            (bson!({ "$bitNot": 1.5 }), 14, "$bitNot only supports int and long, not: double."),
            (bson!({ "$bitNot": "x" }), 28765, "$bitNot only supports numeric types, not string"),
        ],
    );
}

#[test]
fn aggregates_accept_array_or_operand_list() {
    assert_values(
        doc! { "list": [1, 2, "x", 3], "n": 4 },
        [
            (bson!({ "$sum": "$list" }), bson!(6)),
            (bson!({ "$sum": ["$list", "$n"] }), bson!(4)),
            (bson!({ "$sum": ["$n", 1.5] }), bson!(5.5)),
            (bson!({ "$sum": "$gone" }), bson!(0)),
            (bson!({ "$avg": "$list" }), bson!(2.0)),
            (bson!({ "$avg": "$gone" }), Bson::Null),
            (bson!({ "$min": [3, 1, null, 2] }), bson!(1)),
            (bson!({ "$max": ["$list"] }), bson!("x")),
            (bson!({ "$max": "$gone" }), Bson::Null),
            (bson!({ "$stdDevPop": [2, 4, 4, 4, 5, 5, 7, 9] }), bson!(2.0)),
            (bson!({ "$stdDevSamp": [1] }), Bson::Null),
            (bson!({ "$sum": [decimal("0.1"), 1] }), decimal("1.1")),
            (
                bson!({ "$sum": [0.1, decimal("0")] }),
                decimal("0.1000000000000000055511151231257827"),
            ),
            (bson!({ "$sum": decimal("-0") }), decimal("0")),
        ],
    );
}

#[test]
fn percentiles_use_nearest_rank() {
    assert_values(
        doc! { "n": [30, "x", 10, f64::NAN, 20.5], "one": 7, "none": f64::NAN },
        [
            (bson!({ "$median": { "input": "$n", "method": "approximate" } }), bson!(20.5)),
            (bson!({ "$median": { "input": "$one", "method": "approximate" } }), bson!(7.0)),
            (
                bson!({ "$toString": { "$median": { "input": "$none", "method": "approximate" } } }),
                bson!("NaN"),
            ),
            (bson!({ "$median": { "input": "$gone", "method": "approximate" } }), bson!(null)),
            (
                bson!({ "$percentile": {
                    "input": "$n", "p": [0, 0.34, { "$add": [0.5, 0.5] }], "method": "approximate",
                } }),
                bson!([10.0, 20.5, 30.0]),
            ),
            (
                bson!({ "$percentile": { "input": [], "p": [0.5, 1], "method": "approximate" } }),
                bson!([null, null]),
            ),
        ],
    );
    let code = |expression: Bson| failure(expression, doc! {}).code().number();
    let percentile =
        |p: Bson| bson!({ "$percentile": { "input": 1, "p": p, "method": "approximate" } });
    assert_eq!(code(percentile(bson!("$p"))), 7_750_300);
    assert_eq!(code(percentile(bson!([]))), 7_750_301);
    assert_eq!(code(percentile(bson!(["x"]))), 7_750_302);
    assert_eq!(code(percentile(bson!([1.5]))), 7_750_303);
    assert_eq!(code(bson!({ "$percentile": 1 })), 7_436_200);
    assert_eq!(code(bson!({ "$median": 1 })), 7_436_201);
    assert_eq!(code(bson!({ "$median": { "input": 1 } })), 40414);
    assert_eq!(code(bson!({ "$median": { "input": 1, "p": [], "method": "approximate" } })), 40415);
    assert_eq!(code(bson!({ "$median": { "input": 1, "method": "exact" } })), 2);
}

use proptest::prelude::*;

use super::*;

const ATTRIBUTES: &[u8] = br#"{"n":1,"s":"abc","t":true,"f":false,"nul":null,"o":{"z":1},"e":"","l":[1,2,"x"],
    "es":"a\"b","nl":"x\ny","sl":"a\/b","u":"K\u00f6ln \ud83d\ude00","nf":"1.5","neg":-3,"exp":2E+2,"a-b":8,"deep":[[1],[2]],"bad":[{}],"last":9}"#;

fn wants(expression: &str) -> bool {
    Filter::parse(expression.as_bytes()).unwrap_or_else(|_| panic!("{expression}")).wants(Some(ATTRIBUTES))
}

#[test]
fn expressions_come_to_what_redis_says() {
    // Answers of Redis 8.0, but for the letters behind \u, which it does not read.
    let good = r#"1 ; "a" ; [] ; [1,2] ; -1 ; .n ; .t ; .l ; .neg ; !.f ; !.nul ; .nul == .nul ; .nul != 1 ; .nul or 1
        .n == 1 ; .n==1 ; .n == "1" ; .n != 2 ; .n >= 1 and .n < 10 ; .n == 2 || .t ; not .f ; !.e ; .s == "abc" ; .s == 'abc'
        "x" in .l ; "2" in .l ; .s in ["abc", "zzz"] ; .s in ['abc',] ; .n in [3, "1"] ; 1 in[1] ; (1)and(1) ; 1 and1 ; 1&&1 ; .n==1or.n==2
        .n + 1 == 2 ; .n -1 == 0 ; .n * 2 + 1 == 3 ; .n / 0 > 5 ; 5.5 % 2 == 1.5 ; -7 % 4 == -3 ; 2 ** 3 ** 2 == 512 ; -2 ** 2 == 4
        1 --1 ; 5 -.n == 4 ; 10 - 5 - 2 == 3 ; 1 + 2 * 3 == 7 ; (1 + 2) * 3 == 9 ; 1 or 0 and 0 ; not (.n == 2) and .s == "abc"
        "abc" == 0 ; "1.0" == 1 ; " 1" == 1 ; "0x10" == 16 ; "10" > 9 ; "a" + "b" == "ab" ; [1] == [2] ; [] == 0 ; 5 % 0 ; 1.
        !0 * 5 == 5 ; !2 ** 0 == 1 ; 1 == 1 > 0 ; null 1 ; ( ) 1 ; .a-b == 8 ; .exp == 200 ; .nf == 1.5 ; [1] in .deep ; .last == 9
        .es == 'a"b' ; .sl == "a/b" ; .u == "Köln 😀""#;
    let bad = r#"0 ; "" ; .nul ; .e ; .f ; .o ; .o or 1 ; .missing ; not .missing ; .missing or 1 ; .bad or 1 ; .n == 2 ; .s == "ABC" ; .S
        .s > "abc" ; .s in "abc" ; 1 in 1 ; 3 in .l ; .n in [] ; "1.0" == "1" ; "1 " == 1 ; "a" != 0 ; .nul == 0 ; .nul == "" ; .nul in [0]
        3 > 2 > 1 ; 1 == 2 > 0 ; 5 > 1 in [9] ; not .n == 1 ; (1 or 0) and 0 ; .n-1 ; . ; !1 ; .es == "a\"b" ; .nl == "x\ny""#;
    for expression in good.split([';', '\n']).map(str::trim) {
        assert!(wants(expression), "{expression}");
    }
    for expression in bad.split([';', '\n']).map(str::trim) {
        assert!(!wants(expression), "{expression}");
    }
    assert!(!Filter::parse(b"1").unwrap().wants(None), "who has no attributes is not wanted");
    for text in
        [r#"{"n":1} more"#, r#"{"n":1,}"#, r#"{"n":1"#, "  {\n\t\"n\"\t:\n1}", r#"{"x":{"n":2},"y":[{"n":3}],"n":1}"#]
    {
        assert!(Filter::parse(b".n == 1").unwrap().wants(Some(text.as_bytes())), "{text}");
    }
    for text in ["", "n", "{n:1}", r#"{"x" 1,"n":1}"#, r#"{"x":tru,"n":1}"#, r#"{"n":}"#, r#"[1]"#, r#"{"n":"1"#] {
        assert!(!Filter::parse(b".n == 1").unwrap().wants(Some(text.as_bytes())), "{text}");
    }
}

#[test]
fn errors_point_to_where_redis_points() {
    for (expression, rest) in [
        ("", ""),
        ("x", "x"),
        ("notx 1", " 1"),
        ("1 inx", "1 inx"),
        (".n = 1", " 1"),
        (".n AND .t", " .t"),
        ("1 === 1", " 1"),
        ("1 <> 2", "1 <> 2"),
        ("inf > 1", " > 1"),
        ("0x10 == 16", "10 == 16"),
        (".n == 1;", ";"),
        ("1 é 2", "é 2"),
        (".é == 1", ".é == 1"),
        (".t == true", ".t == true"),
        ("null == 0", "null == 0"),
        ("1 +", "1 +"),
        ("not not 1", "not not 1"),
        ("((1)", "((1)"),
        ("1)", "1)"),
        ("1 2", "1 2"),
        ("1e", "1e"),
        ("1 2e 3", " 3"),
        (".f == 15e-1", "-1"),
        ("1 in [1 2]", "2]"),
        ("1 in [1,,2]", ",2]"),
        ("1 in [true]", "true]"),
        ("1 in ['a,1]", "1 in ['a,1]"),
        ("1 in [[1]]", "[1]]"),
        ("@n == 1", "@n == 1"),
        ("5 * -.n", "5 * -.n"),
    ] {
        let wanted = format!("ERR syntax error in FILTER expression near: {rest}");
        assert_eq!(Filter::parse(expression.as_bytes()).unwrap_err().text(), wanted.as_bytes(), "{expression}");
    }
}

#[test]
fn long_expressions_are_flat_and_end_somewhere() {
    let deep = "(".repeat(3000) + "1" + &")".repeat(3000);
    assert!(wants(&deep) && wants(&("1 or ".repeat(3000) + "0")));
    assert!(Filter::parse("1 or ".repeat(100_000).as_bytes()).is_err());
    let nested = format!("{{\"n\":{}", "[".repeat(100_000));
    assert!(!Filter::parse(b".n or 1").unwrap().wants(Some(nested.as_bytes())));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, failure_persistence: None, ..Default::default() })]

    #[test]
    fn nothing_panics(
        parts in proptest::collection::vec("[.nsl0-9 ()+*<=!&|\\[\\],\"'\\\\é-]{1,3}|and|in|not|null|1", 0..20),
        attributes in proptest::collection::vec("[{}\\[\\]:,\"n1\\\\u. -]{1,2}|true|null", 0..20),
    ) {
        let (expression, attributes) = (parts.concat(), format!("{{\"n\":{}", attributes.concat()));
        if let Ok(filter) = Filter::parse(expression.as_bytes()) {
            filter.wants(Some(attributes.as_bytes()));
        }
        Filter::parse(b".n or .s").unwrap().wants(Some(attributes.as_bytes()));
    }
}

//! The argument syntax of a command, in the notation of the Redis documentation.

use command::row::{Arg, ArgFlags, ArgKind};

pub fn of(args: &[Arg]) -> String {
    joined(args, " ")
}

fn joined(args: &[Arg], separator: &str) -> String {
    args.iter().map(argument).collect::<Vec<_>>().join(separator)
}

fn argument(arg: &Arg) -> String {
    let has = |flag| arg.flags.contains(flag);
    let is_bracketed = has(ArgFlags::OPTIONAL) && arg.token.is_none() && !has(ArgFlags::MULTIPLE);
    let value = match arg.kind {
        ArgKind::PureToken => String::new(),
        ArgKind::OneOf if is_bracketed => joined(arg.args, " | "),
        ArgKind::OneOf => format!("<{}>", joined(arg.args, " | ")),
        ArgKind::Block => of(arg.args),
        _ => arg.display.unwrap_or(arg.name).to_owned(),
    };
    let token = arg.token.map_or("", |token| if token.is_empty() { "\"\"" } else { token });
    let mut text = format!("{token} {value}").trim().to_owned();
    if has(ArgFlags::MULTIPLE) {
        let repeated = if has(ArgFlags::MULTIPLE_TOKEN) || value.is_empty() { &text } else { &value };
        text = format!("{text} [{repeated} ...]");
    }
    if has(ArgFlags::OPTIONAL) { format!("[{text}]") } else { text }
}

#[cfg(test)]
mod tests {
    #[test]
    fn syntax_reads_as_in_the_redis_documentation() {
        for (name, expect) in [
            ("hset", "key field value [field value ...]"),
            ("expire", "key seconds [NX | XX | GT | LT]"),
            ("linsert", "key <BEFORE | AFTER> pivot element"),
            ("sscan", "key cursor [MATCH pattern] [COUNT count]"),
            ("dbsize", ""),
        ] {
            let row = command::table::rows().find(|row| row.fullname == name).unwrap();
            assert_eq!(super::of(row.args), expect);
        }
    }
}

//! FT.CONFIG: the `search-*` directives under the names that they had before Redis 8.

use config::{Origin, SetError};
use node::run::call::Done;
use node::run::feature_call::FeatureCall;

use crate::error;

const OPTIONS: &[(&str, &str)] = &[
    ("CURSOR_MAX_IDLE", "search-cursor-max-idle"),
    ("DEFAULT_DIALECT", "search-default-dialect"),
    ("INDEX_CURSOR_LIMIT", "search-index-cursor-limit"),
    ("MAXEXPANSIONS", "search-max-prefix-expansions"),
    ("MAXPREFIXEXPANSIONS", "search-max-prefix-expansions"),
    ("MAXSEARCHRESULTS", "search-max-search-results"),
    ("MINPREFIX", "search-min-prefix"),
    ("ON_TIMEOUT", "search-on-timeout"),
    ("TIMEOUT", "search-timeout"),
];

pub fn config(call: &mut FeatureCall<'_, '_>) -> Done {
    let (control, name, out) = (call.control(), call.args.at(2), &mut call.client.out);
    let is_named = |option: &str| name.eq_ignore_ascii_case(option.as_bytes());
    match (&call.args.at(1).to_ascii_uppercase()[..], call.args.len()) {
        (b"GET", 3) => {
            let options: Vec<_> = OPTIONS.iter().filter(|(option, _)| name == b"*" || is_named(option)).collect();
            if out.is_resp3() {
                out.map(options.len())
            } else {
                out.array(options.len())
            }
            for (option, directive) in options {
                if !out.is_resp3() {
                    out.array(2);
                }
                out.status(option);
                out.bulk(&config::get(&control.config, &[directive.as_bytes()])[0].1);
            }
        }
        (b"SET", 4) => {
            let (_, directive) = OPTIONS.iter().find(|(option, _)| is_named(option)).ok_or(error::OPTION)?;
            let update = config::set(
                &control.config,
                &[(directive.as_bytes(), call.args.at(3))],
                Origin { local: false, loading: false },
            );
            let update = update.map_err(|error| match error {
                SetError::Refused(refusal) => refusal.error(),
                SetError::Loading => error::OPTION,
            })?;
            out.ok();
            call.set_config(update.config);
        }
        _ => return Err(resp::error::common::SYNTAX),
    }
    Ok(())
}

//! FT.CONFIG: the `search-*` directives under the names that they had before Redis 8.

use config::{Origin, SetError};
use node::run::call::Done;
use node::run::feature_call::FeatureCall;

use crate::error;

/// What `GET *` lists.
const LISTED: &[&str] = &[
    "CURSOR_MAX_IDLE",
    "DEFAULT_DIALECT",
    "INDEX_CURSOR_LIMIT",
    "MAXAGGREGATERESULTS",
    "MAXEXPANSIONS",
    "MAXPREFIXEXPANSIONS",
    "MAXSEARCHRESULTS",
    "MINPREFIX",
    "ON_TIMEOUT",
    "TIMEOUT",
];

pub fn config(call: &mut FeatureCall<'_, '_>) -> Done {
    let (control, name, out) = (call.control(), call.args.at(2), &mut call.client.out);
    let directive = |option: &[u8]| config::modules::directive(search::FAMILY.module, option);
    match (&call.args.at(1).to_ascii_uppercase()[..], call.args.len()) {
        (b"GET", 3) => {
            let names = if name == b"*" {
                LISTED.iter().map(|it| Vec::from(*it)).collect()
            } else {
                vec![name.to_ascii_uppercase()]
            };
            let printable = names.iter().filter(|option| option.iter().all(u8::is_ascii_graphic));
            let options: Vec<_> = printable.filter_map(|option| Some((option, directive(option)?))).collect();
            if out.is_resp3() {
                out.map(options.len())
            } else {
                out.array(options.len())
            }
            for (option, directive) in options {
                if !out.is_resp3() {
                    out.array(2);
                }
                out.status_bytes(option);
                out.bulk(&directive.show(&control.config));
            }
        }
        (b"SET", 4) => {
            let directive = directive(name).ok_or(error::OPTION)?;
            let update = config::set(
                &control.config,
                &[(directive.name.as_bytes(), call.args.at(3))],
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

//! Which commands of a server are renamed or disabled. The new names are only in its configuration files.

use std::collections::BTreeSet;

use client::Value;

/// The names in one `COMMAND INFO`. All at once would take long enough to show in the slow log.
const BATCH: usize = 24;

/// Redis hides these from clients, although no line has disabled them.
const INTERNAL: [&str; 2] = ["bitconvert", "bitroarop"];

/// Commands that do not answer to their original names, in lower case.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hidden {
    pub renamed: BTreeSet<String>,
    pub disabled: BTreeSet<String>,
}

impl Hidden {
    /// Asks a server through `ask`. `None` if it refuses `ACL CAT` or `COMMAND`.
    pub fn read<E>(mut ask: impl FnMut(&[&str]) -> Result<Value, E>) -> Result<Option<Hidden>, E> {
        // ACL categories keep every original name.
        let mut all = names(&ask(&["ACL", "CAT", "fast"])?);
        if all.is_empty() {
            return Ok(None);
        }
        all.extend(names(&ask(&["ACL", "CAT", "slow"])?));
        all.retain(|name| !INTERNAL.contains(&name.as_str()));
        let (all, mut missing) = (Vec::from_iter(all), Vec::new());
        for batch in all.chunks(BATCH) {
            let reply = ask(&Vec::from_iter(["COMMAND", "INFO"].into_iter().chain(batch.iter().map(String::as_str))))?;
            let Some(infos) = reply.as_array() else { return Ok(None) };
            missing.extend(batch.iter().zip(infos).filter(|it| it.1.as_array().is_none()).map(|it| it.0));
        }
        if missing.is_empty() {
            return Ok(Some(Hidden::default()));
        }
        // COMMAND lists the original names of the commands that are not disabled.
        let enabled = names(&ask(&["COMMAND"])?);
        let (renamed, disabled) = missing.into_iter().cloned().partition(|name| enabled.contains(name));
        Ok((!enabled.is_empty()).then_some(Hidden { renamed, disabled }))
    }

    /// What has happened to a command: `renamed` or `disabled`.
    pub fn state(&self, command: &str) -> Option<&'static str> {
        let states = [("renamed", &self.renamed), ("disabled", &self.disabled)];
        states.into_iter().find(|(_, commands)| commands.contains(command)).map(|(state, _)| state)
    }

    pub fn commands(&self) -> impl Iterator<Item = &String> {
        self.renamed.union(&self.disabled)
    }
}

/// The commands in a reply of `ACL CAT` or `COMMAND`, without subcommands.
fn names(reply: &Value) -> BTreeSet<String> {
    let name = |item: &Value| {
        let name = item.as_array().map_or(Some(item), <[Value]>::first)?.as_str()?;
        Some(name.split('|').next()?.to_lowercase())
    };
    reply.as_array().unwrap_or_default().iter().filter_map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renamed_command_is_found_with_short_requests() {
        let all = || Value::Array((0..450).map(|n| Value::Bulk(format!("c{n}").into_bytes())).collect());
        let hidden = Hidden::read(|words| match words {
            ["COMMAND", "INFO", names @ ..] if names.len() > 50 => Err(names.len()),
            ["COMMAND", "INFO", names @ ..] => {
                let info = |name: &&str| if *name == "c99" { Value::Null } else { Value::Array(Vec::new()) };
                Ok(Value::Array(names.iter().map(info).collect()))
            }
            _ => Ok(all()),
        });
        assert_eq!(hidden, Ok(Some(Hidden { renamed: ["c99".to_owned()].into(), ..Hidden::default() })));
    }
}

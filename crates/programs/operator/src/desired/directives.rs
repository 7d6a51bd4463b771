//! Directives from a resource: checked by the server's own table, and quoted so that a value stays one value.

use std::collections::BTreeMap;

use config::{Config, Directive, Effect};
use serde_json::Value;

use crate::problem::{Cause::InvalidSpec, Problem};
use crate::resource::{Object, Spec};

/// Directives that the operator sets or depends on. A final `*` matches any rest.
const RESERVED: &str = "\
    bind bind-source-addr port metrics-* dir dbfilename appendfilename appenddirname logfile pidfile daemonize supervised \
    aclfile primaryuser replicaof replica-announce* replica-priority shutdown-on-sigterm archive-url site-* \
    tls-port tls-cluster tls-replication tls-cert-file tls-key-* tls-client-* tls-ca-* tls-auth-clients-user tls-auto-reload-interval \
    cluster-enabled cluster-config-file cluster-port cluster-announce-* cluster-seeds cluster-allow-replica-migration \
    cluster-replica-no-failover cluster-slot-migration-log-max-len upstream upstream-name upstream-user upstream-tls";

/// Directives about clients that a proxy reads too. Clients connect to the proxies, so these get them as well as the servers.
const SHARED: &str = "\
    tls-* timeout tcp-keepalive maxclients maxmemory-clients client-output-buffer-limit client-query-buffer-limit proto-max-bulk-len";

/// One configuration file.
#[derive(Clone, Default)]
pub struct Directives {
    pub config: Config,
    lines: BTreeMap<&'static str, String>,
}

impl Directives {
    /// Sets a value that the operator has chosen.
    pub fn set(&mut self, name: &str, value: impl ToString) -> Result<(), Problem> {
        self.put(find(name)?, &value.to_string())
    }

    pub fn set_from_spec(&mut self, values: &Object, is_proxy: bool) -> Result<(), Problem> {
        let mut seen = Vec::new();
        for (name, value) in values {
            let directive = find(name)?;
            InvalidSpec.unless(!is_reserved(directive), format!("the directive {name} is managed by the operator"))?;
            InvalidSpec.unless(
                is_proxy || !directive.field.starts_with("proxy."),
                format!("the directive {name} belongs in proxy.config"),
            )?;
            InvalidSpec
                .unless(!seen.contains(&directive), format!("the directive {name} is also set under an alias"))?;
            seen.push(directive);
            let value = scalar(value)
                .ok_or_else(|| InvalidSpec.with(format!("the directive {name} needs a string or a number")))?;
            self.put(directive, &value)?;
        }
        Ok(())
    }

    fn put(&mut self, directive: &'static Directive, value: &str) -> Result<(), Problem> {
        let name = directive.name;
        InvalidSpec
            .unless(!value.contains(char::is_control), format!("the directive {name} contains a control character"))?;
        let words: Vec<Vec<u8>> = match directive.takes_words() && !value.trim().is_empty() {
            true => value.split_whitespace().map(Vec::from).collect(),
            false => vec![value.into()],
        };
        directive
            .set(&mut self.config, &words)
            .map_err(|reason| InvalidSpec.with(format!("invalid directive {name}: {}", reason.as_str())))?;
        let mut line = Vec::from(name);
        for word in &words {
            line.push(b' ');
            resp::inline::word(&mut line, word);
        }
        self.lines.insert(name, format!("{}\n", String::from_utf8_lossy(&line)));
        Ok(())
    }

    pub fn text(&self) -> String {
        self.lines.values().map(String::as_str).collect()
    }

    /// The lines that the spec can change only with a restart.
    pub fn startup_lines(&self) -> String {
        self.settable().filter(|it| needs_restart(it)).map(|it| self.lines[it.name].as_str()).collect()
    }

    /// Whether another file has the same [`Self::startup_lines`].
    pub fn starts_like(&self, file: &[u8]) -> bool {
        let is_startup = |line: &&str| {
            find(line.split(' ').next().unwrap_or(line)).is_ok_and(|it| !is_reserved(it) && needs_restart(it))
        };
        String::from_utf8_lossy(file).lines().filter(is_startup).eq(self.startup_lines().lines())
    }

    /// The names of those that it changes with `CONFIG SET`.
    pub fn run_time_names(&self) -> impl Iterator<Item = String> {
        self.settable().filter(|it| !needs_restart(it)).map(|it| it.name.to_owned())
    }

    /// A value as `CONFIG GET` shows it.
    pub fn show(&self, name: &str) -> Option<String> {
        Some(String::from_utf8_lossy(&find(name).ok()?.show(&self.config)).into_owned())
    }

    fn settable(&self) -> impl Iterator<Item = &'static Directive> {
        self.lines.keys().filter_map(|name| find(name).ok()).filter(|directive| !is_reserved(directive))
    }
}

/// `proxy.config`, and the [`SHARED`] directives of `config` that it does not set.
pub fn of_proxy(spec: &Spec) -> Object {
    let mut values = spec.proxy.as_ref().map(|proxy| proxy.config.clone()).unwrap_or_default();
    let own: Vec<_> = values.keys().filter_map(|name| find(name).ok()).collect();
    let is_shared = |name: &str| find(name).is_ok_and(|it| is_listed(SHARED, it) && !own.contains(&it));
    values.extend(spec.config.clone().into_iter().filter(|(name, _)| is_shared(name)));
    values
}

/// YAML reads an unquoted `yes` as a boolean.
pub fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        Value::Bool(is_on) => Some(if *is_on { "yes" } else { "no" }.to_owned()),
        _ => None,
    }
}

fn find(name: &str) -> Result<&'static Directive, Problem> {
    // The rest of a name with spaces could be a password.
    let shown = name.split_whitespace().next().unwrap_or_default();
    config::directives::find(name.as_bytes()).ok_or_else(|| InvalidSpec.with(format!("unknown directive {shown:?}")))
}

fn is_listed(patterns: &str, directive: &Directive) -> bool {
    patterns.split(' ').any(|pattern| {
        pattern.strip_suffix('*').map_or(directive.name == pattern, |start| directive.name.starts_with(start))
    })
}

fn is_reserved(directive: &Directive) -> bool {
    directive.flags.sensitive || is_listed(RESERVED, directive)
}

fn needs_restart(directive: &Directive) -> bool {
    directive.flags.immutable || directive.flags.protected || directive.effect == Effect::Restart
}

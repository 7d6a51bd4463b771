//! Generates configuration files, as a configuration management tool would.

use e2e::{Access, Builder, tls};

use super::hosts::LOCAL;
use super::{Deployment, Kind, NodeId};
use crate::operations::features::{FEATURES, Feature, Scope, Topology};

const ADDRESSES: &[(Scope, &str)] =
    &[(Scope::All, "bind 127.0.0.1; port $PORT; metrics-port $METRICS_PORT"), (Scope::Sentinels, "$MONITOR")];

/// What makes a run short, and independent of the machine. Runs with the default settings omit it.
const TUNING: &[(Scope, &str)] = &[
    (Scope::Servers, "threads 2; repl-diskless-sync-delay 0; repl-backlog-size 1mb; cluster-node-timeout $TIMEOUT"),
    (Scope::Servers, "busy-reply-threshold 30000; compare-interval 3"),
    (Scope::NonMembers, "durability-timeout 2500"),
    (
        Scope::Sentinels,
        "sentinel down-after-milliseconds myprimary $TIMEOUT; sentinel failover-timeout myprimary 10000",
    ),
    (Scope::Proxies, "threads 2"),
];

pub const APP_RULES: &str = "~* &* +@all -@dangerous +role +client|unblock";

/// The current values of what operations rotate.
pub struct Secrets {
    pub password: String,
    pub app_password: String,
    /// The name of a test certificate and its key.
    pub certificate: &'static str,
}

fn is_in_scope(kind: Kind, is_group: bool, scope: Scope) -> bool {
    match scope {
        Scope::All => true,
        Scope::Servers => matches!(kind, Kind::Server | Kind::Remote),
        Scope::LocalServers => kind == Kind::Server,
        Scope::NonMembers => !is_group && is_in_scope(kind, is_group, Scope::Servers),
        Scope::Members => is_group && kind == Kind::Server,
        Scope::Sentinels => kind == Kind::Sentinel,
        Scope::Proxies => kind == Kind::Proxy,
    }
}

impl Deployment {
    /// Writes a node's file from scratch. Outside a cluster, the node follows or monitors `primary`.
    pub fn configure(&mut self, id: NodeId, primary: NodeId) {
        let kind = self[id].kind;
        let features = FEATURES.iter().filter(|definition| self.setup.features.contains(&definition.feature));
        let tuning = if self.setup.has_defaults { &[] } else { TUNING };
        let all = ADDRESSES.iter().chain(tuning).chain(features.flat_map(|definition| definition.directives));
        let mut lines: Vec<&str> =
            all.filter(|(scope, _)| is_in_scope(kind, self.is_group(), *scope)).map(|(_, line)| *line).collect();
        if self[id].host != LOCAL {
            // The clients of the test begin with 127.0.0.1.
            lines.push("bind $HOST 127.0.0.1; bind-source-addr $HOST; availability-zone $ZONE");
        }
        match (kind, self.setup.topology) {
            (Kind::Server, Topology::Cluster) => lines.push("cluster-enabled yes"),
            // As in the production guide.
            (Kind::Server, Topology::Group) => lines.push("group $LIST; save \"\""),
            (Kind::Server, _) if id != primary => lines.push("replicaof $PRIMARY"),
            _ => (),
        }
        let primary_address = self[primary].address().parse().unwrap();
        let variables = [
            ("$MONITOR", Builder::ours().monitor(primary_address, 2)),
            ("$TIMEOUT", self.setup.failure_timeout().as_millis().to_string()),
            ("$PORT", self[id].port().to_string()),
            ("$METRICS_PORT", self[id].metrics_port.to_string()),
            ("$PRIMARY", format!("{} {}", self[primary].host.address, self[primary].port())),
            ("$HOST", self[id].host.address.to_owned()),
            ("$ZONE", self[id].host.zone.to_owned()),
            ("$SEEDS", self.upstream().join(" ")),
            ("$LIST", self.list()),
            ("$APP_RULES", APP_RULES.to_owned()),
            ("$ARCHIVE", self.archive.url.clone()),
            ("$SITE", if kind == Kind::Remote { "remote" } else { "local" }.to_owned()),
            ("$PEERS", self.site_peers(kind)),
            ("$CERT", tls::file(self.secrets.certificate)),
            ("$CA", tls::file("authority.crt")),
            ("$PASSWORD", self.secrets.password.clone()),
            ("$APP_PASSWORD", self.secrets.app_password.clone()),
        ];
        let template = lines.join("\n").replace("; ", "\n") + "\n";
        self[id].write_config(&variables.iter().fold(template, |text, (name, value)| text.replace(name, value)));
        if self.setup.has(Feature::Maxmemory) && id.0.is_multiple_of(2) {
            self[id].pin_to_one_cpu();
        }
        self[id].access = self.operator_access(kind);
    }

    /// The value of `group`.
    pub fn list(&self) -> String {
        format!("myprimary {}", self.addresses(Kind::Server).join(" "))
    }

    fn upstream(&self) -> Vec<String> {
        match self.is_group() {
            true => self.all(Kind::Server).map(|it| format!("{}:{}", it.host.address, it.sentinel_port())).collect(),
            false => self.addresses(self.seed_kind()),
        }
    }

    /// The value of `site-peers` on a server of this kind.
    pub fn site_peers(&self, kind: Kind) -> String {
        let (name, other) = if kind == Kind::Remote { ("local", Kind::Server) } else { ("remote", Kind::Remote) };
        format!("{name}={}", self.addresses(other).join(","))
    }

    pub fn operator_access(&self, kind: Kind) -> Access {
        let needs_login = self.setup.has(Feature::Acl) && kind != Kind::Sentinel;
        let user = if self.is_group() && kind == Kind::Server { "_member" } else { "default" };
        Access { tls: self.setup.has(Feature::Tls), login: needs_login.then(|| (user, self.secrets.password.clone())) }
    }

    pub fn app_access(&self) -> Access {
        let login = self.setup.has(Feature::Acl).then(|| ("app", self.secrets.app_password.clone()));
        Access { tls: self.setup.has(Feature::Tls), login }
    }
}

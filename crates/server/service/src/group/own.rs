//! Describes this server to its state machine.

use ::group::driver::{Group, upstream};
use ::group::{Decision, Holds, KnownRoster, Own, Report, SentinelReport};
use config::Endpoint;
use config::directives::replication::Durability;
use node::control::{Control, Role};
use node::server::Server;
use roster::{Listed, Standing};

use crate::shared::SharedConfig;

/// `None` without a list.
pub(super) fn describe(server: &Server, control: &Control, group: &Group) -> Option<Own> {
    let config = &control.config;
    let shared = SharedConfig::of(server);
    let has_aof = server.persistence.aof.is_on() && !server.persistence.aof.is_incomplete();
    let (last_list, is_standalone, lineage) = group.with(|member| {
        if let Some(stored) = member.stored.as_mut().filter(|_| !control.lacks_users) {
            stored.has_shared_state = shared.is_some_and(SharedConfig::has_file);
            stored.is_aof_pending &= !has_aof;
        }
        match member.membership() {
            Some(stored) => (Some(stored.list.clone()), stored.is_standalone, stored.lineage),
            None => (None, false, None),
        }
    });
    let list = config.group.list.clone().or(last_list)?;
    let state = server
        .durability
        .with(|state, at| (state.status(at), state.member.is_taking_over(), state.is_switched_off(at.now)));
    let (status, is_taking_over, is_switched_off) =
        state.map_or((None, false, false), |(status, is_taking_over, is_off)| (Some(status), is_taking_over, is_off));
    let roster = status.as_ref().and_then(|status| status.roster.as_ref()).filter(|roster| roster.is_active);
    let (standing, is_in_sync) = status.as_ref().map_or((Standing::Off, false), |it| (it.standing, it.is_member));
    let sentinel = group.sentinel();
    let own_roster = roster.map(KnownRoster::of);
    let witnessed = sentinel.as_ref().and_then(|it| it.roster.as_ref()).map(KnownRoster::of);
    let is_newer =
        |theirs: &KnownRoster| own_roster.is_none_or(|own| own.group == theirs.group && own.rank < theirs.rank);
    let newer = witnessed.filter(is_newer);
    let is_named = roster.zip(status.as_ref()).is_some_and(|(roster, status)| roster.primary == status.copy);
    let leads = !control.is_replica() && is_named && is_in_sync && newer.is_none();
    let is_linked = matches!(control.role, Role::Replica { online: true, .. });
    let has_seat = status
        .iter()
        .flat_map(|status| &status.witnesses)
        .any(|(seat, is_up)| *is_up && sentinel.as_ref().is_some_and(|sentinel| seat.name.starts_with(&sentinel.id)));
    let is_current = standing == Standing::Leading || is_linked && standing == Standing::Following;
    let newer_roster = newer.and(sentinel.as_ref()).and_then(|it| it.roster.as_ref());
    let seats = roster.into_iter().chain(newer_roster).flat_map(|it| &it.witnesses).map(|it| it.name.clone()).collect();
    let has_data =
        has_data(server) || control.is_damaged && super::Damage::of(server).is_some_and(|damage| damage.is_foreign());
    let version = shared.map_or(0, |shared| shared.value().version.number);
    let report = Report {
        run_id: server.life.run_id.clone(),
        list,
        version,
        is_dissolving: config.group.list.is_none(),
        is_loading: control.loading || control.is_damaged,
        is_damaged: control.is_damaged,
        is_standalone,
        omits_save_points: super::housekeeping::omits_save_points(group),
        is_rewriting: server.persistence.is_rewriting(),
        holds: match () {
            () if has_data && super::is_restored(server) => Holds::Backup,
            () if has_data => Holds::Data,
            () if is_standalone => Holds::Clients,
            () if version > 0 => Holds::Settings,
            () => Holds::Nothing,
        },
        lineage,
        offset: server.journal.end().0,
        history: Box::new(server.journal.history()),
        upstream: upstream(control),
        is_linked,
        is_refusing: server.watched.with(|monitored| monitored.distrusts_primary()),
        roster: newer.or(own_roster),
        leads,
        is_current,
        has_joined: is_current && is_in_sync && has_seat,
        sentinel: sentinel.map(|it| SentinelReport {
            id: it.id,
            view: it.view,
            is_watching: it.is_watching,
            ready: it.ready,
        }),
    };
    let is_stopping = server.life.shutdown.progress().is_some();
    let is_handing_over = server.replication.with(|state| state.is_failing_over());
    Some(Own {
        report,
        is_busy: control.recovering || is_taking_over || is_handing_over || is_stopping,
        roster_group: own_roster.map(|roster| roster.group),
        is_in_sync,
        seats,
        impaired: impaired(server, control),
        cannot_relay: crate::group::port::cannot_relay(server),
        is_replicated: config.replication.durability == Durability::Replicated,
        is_switched_off,
    })
}

/// Whether the server has keys, functions or indexes.
pub(crate) fn has_data(server: &Server) -> bool {
    server.engine.counts().values().any(|count| count.keys > 0)
        || !server.functions.codes().is_empty()
        || server.features.catalog.as_ref().is_some_and(|catalog| !catalog.save().records.is_empty())
}

/// The listed addresses, each with the Sentinel that it reports, or else the one that this member's Sentinel remembers.
pub(super) fn listed(group: &Group, decision: &Decision) -> Vec<Listed> {
    let stored = group.sentinel().map_or_default(|sentinel| sentinel.others);
    let describe = |address: &Endpoint| {
        let reported = decision.members.iter().find(|(it, _)| it.is(address)).and_then(|(_, id)| id.as_ref());
        let sentinel = reported.or_else(|| stored.iter().find(|(it, _)| it.is(address)).map(|(_, id)| id)).cloned();
        Listed { address: format!("{}:{}", String::from_utf8_lossy(&address.host), address.port), sentinel }
    };
    decision.list.iter().flat_map(|list| &list.members).map(describe).collect()
}

/// This member if it is impaired, and on the leader its impaired replicas.
fn impaired(server: &Server, control: &Control) -> Vec<Endpoint> {
    let own = server.durability.with(|state, at| state.member.impairment(at.now)).flatten();
    let replicas = crate::durability::health::impaired_replicas(server).into_iter();
    let replicas = replicas.map(|(it, _)| Endpoint { host: it.ip().into_bytes(), port: it.announced().port });
    replicas.chain(own.and(control.config.member_address()).cloned()).collect()
}

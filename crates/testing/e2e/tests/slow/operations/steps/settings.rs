//! Changing settings at run time, as in `guide/security.md`, `guide/sentinel.md` and `guide/replicated.md`.

use super::{backups, restarts};
use crate::operations::deployment::{Kind, Node};
use crate::operations::finding::{Checked, eventually};
use crate::operations::scene::Scene;
use crate::support::tls;

/// Adds the new password, gives it to the application, and removes the old one. The clients stay connected.
pub fn rotate_app_password(scene: &mut Scene) -> Checked {
    let old = scene.nodes.secrets.app_password.clone();
    scene.nodes.secrets.app_password.push('2');
    for rule in [format!(">{}", scene.nodes.secrets.app_password), format!("<{old}")] {
        if scene.nodes.is_group() {
            let any = scene.any(Kind::Server)?;
            scene.nodes[any].run(&format!("ACL SETUSER app {rule}"))?;
        }
        for node in scene.nodes.data_nodes().filter(|_| !scene.nodes.is_group()) {
            node.run(&format!("ACL SETUSER app {rule}"))?;
            node.run("CONFIG REWRITE")?;
        }
        scene.workload.reconfigure(&scene.nodes);
    }
    Ok(())
}

/// Changes the password with which operators, replicas, Sentinels, sites and the proxy log in.
pub fn rotate_password(scene: &mut Scene) -> Checked {
    let nodes = &mut scene.nodes;
    let old = nodes.secrets.password.clone();
    nodes.secrets.password.push('2');
    let new = nodes.secrets.password.clone();
    if nodes.is_group() {
        let members = nodes.ids(Kind::Server);
        members.iter().try_for_each(|id| nodes[*id].set(&format!("member-password \"{new} {old}\"")))?;
        members.iter().for_each(|id| nodes[*id].access = nodes.operator_access(Kind::Server));
        members.iter().try_for_each(|id| nodes[*id].set(&format!("member-password {new}")))?;
        nodes[members[0]].run(&format!("CONFIG SET requirepass {new}"))?;
        return restarts::each(scene, Kind::Proxy);
    }
    nodes
        .all(Kind::Sentinel)
        .try_for_each(|sentinel| sentinel.run(&format!("SENTINEL SET myprimary auth-pass {new}")))?;
    for id in nodes.select(Node::has_data) {
        nodes[id].set(&format!("requirepass {new} primaryauth {new} site-auth {new}"))?;
        nodes[id].access = nodes.operator_access(Kind::Server);
    }
    restarts::each(scene, Kind::Proxy)
}

pub fn rotate_certificate(scene: &mut Scene) -> Checked {
    let name = &mut scene.nodes.secrets.certificate;
    *name = if *name == "server" { "renewed" } else { "server" };
    let path = tls::text(name);
    scene.nodes.data_nodes().try_for_each(|node| node.set(&format!("tls-cert-file {path}.crt tls-key-file {path}.key")))
}

pub fn toggle_aof(scene: &mut Scene) -> Checked {
    scene.nodes.data_nodes().try_for_each(|node| node.set("appendonly no"))?;
    scene.wait_for_service()?;
    scene.nodes.data_nodes().try_for_each(|node| node.set("appendonly yes"))?;
    scene.nodes.data_nodes().try_for_each(backups::wait_for_aof)
}

/// Turns the mode off, the primaries first, and on again, the replicas first.
pub fn toggle_durability(scene: &mut Scene) -> Checked {
    let nodes = &scene.nodes;
    let order = [nodes.primaries(), nodes.replicas()].concat();
    order.iter().try_for_each(|id| eventually(|| nodes[*id].set("durability async")))?;
    order.iter().try_for_each(|id| eventually(|| nodes[*id].shows("durability", "durability_state:off")))?;
    scene.wait_for_service()?;
    order.iter().rev().try_for_each(|id| nodes[*id].set("durability replicated"))
}

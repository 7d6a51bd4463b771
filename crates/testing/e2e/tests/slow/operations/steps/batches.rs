//! Occasional heavy work beside the steady workload.

use crate::operations::finding::Checked;
use crate::operations::scene::Scene;
use crate::operations::workload::jobs::TAGS;

/// Reads that need time and working memory, and store nothing. The script takes 17 MB, which is more than `maxmemory`, and
/// within what `stay_near_maxmemory` allows beyond it.
pub fn report(scene: &mut Scene) -> Checked {
    let tag = &TAGS[0];
    let script = "local rows = {} for i = 1, 100000 do rows[i] = {i, 'row ' .. i} end return #rows";
    scene.nodes.send(tag, &format!("EVAL_RO \"{script}\" 1 {tag}:fixed:list"))?;
    scene.nodes.send(tag, &format!("SORT_RO {tag}:fixed:list DESC LIMIT 0 10"))?;
    scene.nodes.send(tag, &format!("HGETALL {tag}:fixed:hash"))
}

/// Adds small keys and a list of them. Deleting every other key first leaves fragmented memory.
pub fn import_and_delete(scene: &mut Scene) -> Checked {
    let tag = &TAGS[0];
    for script in [
        "for i = 1, 3000 do redis.call('SET', KEYS[1] .. i, string.rep('x', 300)) redis.call('RPUSH', KEYS[1], i) end",
        "for i = 1, 3000, 2 do redis.call('DEL', KEYS[1] .. i) end",
        "for i = 2, 3000, 2 do redis.call('DEL', KEYS[1] .. i) end redis.call('UNLINK', KEYS[1])",
    ] {
        // The keys count as fixed data, so one that returns later is a finding.
        scene.nodes.send(tag, &format!("EVAL \"{script}\" 1 {tag}:fixed:import"))?;
        scene.settle()?;
    }
    Ok(())
}

//! What a seed draws for one round. The nodes are named by their part in the round's first move.

use crate::fault::Round;
use crate::process::operator::Chores;
use crate::random::Random;

/// How far a move has come, as its two primaries see it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Step {
    /// The target has an import mark or a job.
    Importing,
    /// The source has a migration mark, or has paused writes.
    Migrating,
    /// The target has the key.
    Copied,
    /// The target has logged a complete import, or the key has left the source.
    Complete,
    /// The source has given the slot away. For a key-by-key move it is `Claimed`.
    Granted,
    /// The target routes the slot to itself.
    Claimed,
    /// The source no longer does.
    Released,
}

const STEPS: [Step; 7] =
    [Step::Importing, Step::Migrating, Step::Copied, Step::Complete, Step::Granted, Step::Claimed, Step::Released];

/// Some nodes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Part {
    Source,
    Target,
    /// The primary of another shard.
    Third,
    SourceReplicas,
    TargetReplicas,
    SourceZone,
    TargetZone,
    /// Every node but the two primaries.
    Others,
    All,
}

/// When the source imports another slot, and so takes a later epoch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Import {
    Never,
    Meanwhile,
    Afterwards,
}

/// A delay of the bus links from some nodes to others, for half to all of so many thousandths of a node timeout.
pub(super) type Lateness = (Part, Part, u64);

/// Over before a node is suspected, about as long as that takes, and longer than a failover.
const DELAYS: [u64; 3] = [200, 1_200, LONG];
const LONG: u64 = 6_000;

/// One round, in the order of its events.
#[derive(Clone, Debug)]
pub(super) struct Plot {
    /// A move of the same slot to the third shard is abandoned first, after `SETSLOT IMPORTING`.
    pub leaves_mark: bool,
    pub delays: Vec<Lateness>,
    pub is_atomic: bool,
    pub turns_back: bool,
    pub import: Import,
    pub step: Step,
    /// How long after that step the nodes fail, at most, in thousandths of a node timeout.
    pub lag: u64,
    /// The move is cancelled at that moment, or its tool is killed.
    pub is_abandoned: bool,
    pub victims: Vec<Part>,
    /// They lose power. Otherwise they are killed, and what they have sent still arrives.
    pub loses_power: bool,
    /// They stay down until they are replaced, and for so many further moves. Otherwise they return at any time.
    pub moves_meanwhile: Option<u64>,
    /// Those moves take slots from the target's shard, key by key.
    pub drains_target: bool,
    /// They then stay down for half to all of so many thousandths of a node timeout.
    pub absence: u64,
    /// A returning node hears its own shard before the others.
    pub hears_shard_first: bool,
}

impl Plot {
    pub fn draw(round: Round, chores: Chores, random: &mut Random) -> Plot {
        use Part::*;
        let lateness = |random: &mut Random| {
            let to = [Source, Target, Third, SourceReplicas, TargetReplicas, Others, All];
            (*random.pick(&[Source, Target, Target, Third]), *random.pick(&to), *random.pick(&DELAYS))
        };
        let victims: [&[Part]; 8] = [
            &[],
            &[Source],
            &[Target],
            &[Source, Target],
            &[SourceZone],
            &[TargetZone],
            &[SourceReplicas],
            &[TargetReplicas],
        ];
        let any = Plot {
            leaves_mark: random.chance(150),
            delays: (0..random.below(3)).map(|_| lateness(random)).collect(),
            is_atomic: chores.picks_atomic(random),
            turns_back: round == Round::FailedMove && random.chance(400),
            import: *random.pick(&[Import::Never, Import::Meanwhile, Import::Afterwards]),
            step: *random.pick(&STEPS),
            lag: *random.pick(&[0, 0, 1, 200]),
            is_abandoned: random.chance(250),
            victims: random.pick(&victims).to_vec(),
            loses_power: random.chance(600),
            moves_meanwhile: random.chance(700).then(|| random.below(3)),
            drains_target: false,
            absence: *random.pick(&DELAYS),
            hears_shard_first: random.chance(300),
        };
        let with = |lateness: Lateness| [&any.delays[..any.delays.len() / 2], &[lateness]].concat();
        match round {
            Round::FailedMove => any,
            Round::LateClaim => Plot {
                leaves_mark: false,
                delays: with((Target, SourceReplicas, 2 * LONG)),
                is_atomic: chores.migrate > 0,
                import: *random.pick(&[Import::Meanwhile, Import::Afterwards]),
                step: Step::Released,
                lag: *random.pick(&[600, LONG, LONG]),
                victims: random.pick(&[&[Source][..], &[Source], &[Source, Target], &[SourceZone]]).to_vec(),
                moves_meanwhile: Some(0),
                ..any
            },
            Round::LeftoverMark => {
                Plot { leaves_mark: true, delays: with((Target, Third, LONG)), step: Step::Released, lag: 1_000, ..any }
            }
            Round::LostEpoch => Plot {
                leaves_mark: false,
                delays: vec![(Target, All, DELAYS[0])],
                is_atomic: chores.reshard == 0,
                import: Import::Never,
                step: Step::Claimed,
                // It saves the epoch, and fails before the delay ends.
                lag: DELAYS[0] / 4,
                victims: vec![Target],
                loses_power: true,
                moves_meanwhile: Some(random.between(1, 2)),
                drains_target: chores.reshard > 0,
                absence: LONG,
                hears_shard_first: true,
                ..any
            },
            Round::ZoneSwap => Plot { moves_meanwhile: Some(random.between(2, 4)), ..any },
        }
    }
}

//! The fields of a vector set in an RDB file, as Redis 8's `vectorset` module writes them.
//!
//! ```text
//!   components   elements   M << 8 | quantisation   flags   [1: components before REDUCE, the matrix]
//!   elements:    name   [2: attributes]   vector   count of the numbers that follow
//!                own number   1 << 24 | highest level
//!                level by level: neighbours, how many there may be, their numbers, the farthest one and its distance
//!                length of the vector | greatest component << 32, as floats
//! ```
//!
//! An element's number is its place plus one, so that a reader of the file has it at the same place.

use super::{LoadedNode, Loader, Projection, Quant, Shape, Vector, VectorSet};
use crate::extension::{Invalid, Reader, Writer};

const HAS_MATRIX: u64 = 1;
const HAS_ATTRIBUTES: u64 = 2;

/// The form of an element's numbers, above its level.
const NODE_FORM: u64 = 1 << 24;

/// Numbers of an element that is on level 0 only and has no neighbours.
const LEAST_NUMBERS: u64 = 6;

/// More components than any set has.
const MOST_DIM: u64 = 1 << 28;
const LINKS: std::ops::RangeInclusive<u64> = 4..=4096;

const DAMAGED: Invalid = Invalid("Vector set node index loading error");

pub(super) async fn save(set: &VectorSet, out: &mut Writer<'_>) {
    let quant = match set.quant() {
        Quant::Floats => 0,
        Quant::Bytes => 1,
        Quant::Bits => 2,
    };
    let has_attributes = set.described() > 0;
    let flags =
        if has_attributes { HAS_ATTRIBUTES } else { 0 } | if set.projection().is_some() { HAS_MATRIX } else { 0 };
    for part in [set.dim() as u64, set.len() as u64, (set.links() as u64) << 8 | quant, flags] {
        out.unsigned(part);
    }
    if let Some(projection) = set.projection() {
        out.unsigned(projection.input() as u64);
        out.string(&projection.to_bytes());
    }
    let (mut raw, mut numbers) = (Vec::new(), Vec::new());
    for at in set.places() {
        out.string(set.name(at));
        if has_attributes {
            out.string(set.attributes(at).unwrap_or_default());
        }
        raw.clear();
        set.raw(at, &mut raw);
        out.incompressible(&raw);
        numbers.clear();
        links(set, at, &mut numbers);
        out.unsigned(numbers.len() as u64);
        numbers.iter().for_each(|part| out.unsigned(*part));
        out.pause().await;
    }
}

/// All numbers of an element.
fn links(set: &VectorSet, at: u32, numbers: &mut Vec<u64>) {
    let id = |at: u32| u64::from(at) + 1;
    let both = |low: u32, high: f32| u64::from(low) | u64::from(high.to_bits()) << 32;
    let levels = set.level(at);
    numbers.extend([id(at), NODE_FORM | levels as u64]);
    for level in 0..=levels {
        let neighbours = set.neighbours(at, level);
        numbers.extend([neighbours.len() as u64, set.most_neighbours(level) as u64]);
        let mut farthest = (0, 0.0);
        for (index, neighbour) in neighbours.enumerate() {
            numbers.push(id(neighbour.at));
            if neighbour.distance > farthest.1 {
                farthest = (index as u32, neighbour.distance);
            }
        }
        numbers.push(both(farthest.0, farthest.1));
    }
    numbers.push(both(set.norm(at).to_bits(), set.range(at)));
}

pub(super) async fn load(input: &mut Reader) -> Result<VectorSet, Invalid> {
    let (dim, elements) = (input.unsigned().await?, input.unsigned().await?);
    let (form, flags) = (input.unsigned().await?, input.unsigned().await?);
    let quant = match form & 0xFF {
        0 => Quant::Floats,
        1 => Quant::Bytes,
        2 => Quant::Bits,
        _ => return Err(DAMAGED),
    };
    let links = form >> 8;
    if !(1..=MOST_DIM).contains(&dim) || !LINKS.contains(&links) || flags > HAS_MATRIX | HAS_ATTRIBUTES {
        return Err(DAMAGED);
    }
    let (dim, mut projection) = (dim as usize, None);
    if flags & HAS_MATRIX != 0 {
        let components = usize::try_from(input.unsigned().await?).map_err(|_| DAMAGED)?;
        projection = Some(Projection::from_bytes(components, dim, &input.string().await?).ok_or(DAMAGED)?);
    }
    let mut loader = Loader::new(Shape { dim, quant, links: links as usize, projection });
    let mut numbers = Vec::new();
    for _ in 0..elements {
        let name = input.string().await?;
        let attributes = if flags & HAS_ATTRIBUTES != 0 { input.string().await? } else { Vec::new() };
        let raw = input.string().await?;
        numbers.clear();
        for _ in 0..input.unsigned().await? {
            numbers.push(input.unsigned().await?);
        }
        add(&mut loader, &name, &attributes, &raw, &numbers).ok_or(DAMAGED)?;
    }
    loader.finish().map_err(|_| DAMAGED)
}

/// Adds one element; `None` if it is damaged.
fn add(loader: &mut Loader, name: &[u8], attributes: &[u8], raw: &[u8], numbers: &[u64]) -> Option<()> {
    let mut numbers = (numbers.len() as u64 >= LEAST_NUMBERS).then(|| numbers.iter().copied())?;
    let (id, form) = (numbers.next()?, numbers.next()?);
    let levels = form.checked_sub(NODE_FORM).filter(|level| *level < 256)?;
    let mut neighbours = Vec::new();
    for _ in 0..=levels {
        let (count, _) = (numbers.next()?, numbers.next()?);
        neighbours.push((0..count).map(|_| numbers.next()).collect::<Option<Vec<_>>>()?);
        numbers.next()?;
    }
    let sizes = numbers.next().filter(|_| numbers.len() == 0)?;
    let (norm, range) = (f32::from_bits(sizes as u32), f32::from_bits((sizes >> 32) as u32));
    let quant = loader.shape().quant();
    // Where there is no greatest component, its place may hold anything.
    let range = if quant == Quant::Bytes { range } else { 0.0 };
    let vector = Vector::from_bytes(raw, loader.shape().dim(), quant, norm, range)?;
    let attributes = Some(attributes).filter(|text| !text.is_empty());
    loader.add(&LoadedNode { name, attributes, vector: &vector, id, neighbours: &neighbours }).ok()
}

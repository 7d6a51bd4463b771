//! GEOSEARCH, GEOSEARCHSTORE and their older kin: the members inside a shape, answered or stored.
//!
//! | verb | centre | shape | may store |
//! |---|---|---|---|
//! | GEOSEARCH | FROMMEMBER, FROMLONLAT | BYRADIUS, BYBOX, BYPOLYGON | |
//! | GEOSEARCHSTORE | the same | the same | always |
//! | GEORADIUS, GEORADIUSBYMEMBER | comes first | a circle | STORE, STOREDIST |
//! | those with `_RO` | comes first | a circle | |
//!
//! With COUNT the nearest come first, unless ANY says that any will do.

use command::context::{Context, Done};
use resp::args::Args;
use resp::error::{self, Error};
use resp::reply::Reply;
use structures::number;
use value::{Item, ScoreBound, Zset};

use super::cell::Place;
use super::shape::{Form, Shape};
use super::{degrees, distance_text, place, place_of, unit};
use crate::options::{integer, is};
use crate::zset::store;

/// What a verb is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verb {
    Search,
    SearchStore,
    Radius { by_member: bool, may_store: bool },
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    /// As the cells give them.
    Found,
    Nearest,
    Farthest,
}

/// What a search asks for.
struct Query {
    /// Unknown for a member of a key that is not there.
    shape: Option<Shape>,
    order: Order,
    count: Option<usize>,
    any: bool,
    with_distance: bool,
    with_score: bool,
    with_place: bool,
    /// Where the name of the key stands that gets the result.
    target: Option<usize>,
    stores_distance: bool,
}

impl Query {
    fn parse(args: &Args<'_>, verb: Verb, zset: Option<&Zset>) -> Result<Self, Error> {
        let mut query = Query {
            shape: None,
            order: Order::Found,
            count: None,
            any: false,
            with_distance: false,
            with_score: false,
            with_place: false,
            target: (verb == Verb::SearchStore).then_some(1),
            stores_distance: false,
        };
        let mut center = None;
        let mut from_member = false;
        let mut form = None;
        let mut at = match verb {
            Verb::Search => 2,
            Verb::SearchStore => 3,
            Verb::Radius { by_member, .. } => {
                let radius_at = if by_member { 3 } else { 4 };
                // Nothing is read of a circle around a member that cannot be there.
                if !by_member || zset.is_some() {
                    let center =
                        if by_member { member(zset, args.at(2))? } else { Some(place(args.at(2), args.at(3))?) };
                    let (form, unit) = circle(args.at(radius_at), args.at(radius_at + 1))?;
                    query.shape = center.map(|center| Shape { form, center, unit });
                }
                radius_at + 2
            }
        };
        let is_search = !matches!(verb, Verb::Radius { .. });
        let may_store = matches!(verb, Verb::Radius { may_store: true, .. });
        while let Some(word) = args.get(at) {
            let more = args.len() - at - 1;
            let by_polygon = matches!(form, Some((Form::Polygon(_), _)));
            if is(word, "WITHDIST") {
                query.with_distance = true;
            } else if is(word, "WITHHASH") {
                query.with_score = true;
            } else if is(word, "WITHCOORD") {
                query.with_place = true;
            } else if is(word, "ANY") {
                query.any = true;
            } else if is(word, "ASC") {
                query.order = Order::Nearest;
            } else if is(word, "DESC") {
                query.order = Order::Farthest;
            } else if is(word, "COUNT") && more > 0 {
                let count = integer(args.at(at + 1))?;
                if count <= 0 {
                    return Err(error::geo::COUNT_NOT_POSITIVE);
                }
                query.count = Some(count.unsigned_abs() as usize);
                at += 1;
            } else if may_store && more > 0 && (is(word, "STORE") || is(word, "STOREDIST")) {
                query.target = Some(at + 1);
                query.stores_distance = is(word, "STOREDIST");
                at += 1;
            } else if verb == Verb::SearchStore && is(word, "STOREDIST") {
                query.stores_distance = true;
            } else if is_search
                && is(word, "FROMMEMBER")
                && more > 0
                && !by_polygon
                && (center.is_none() || from_member)
            {
                let place = member(zset, args.at(at + 1))?;
                (center, from_member) = (place.or(center), true);
                at += 1;
            } else if is_search && is(word, "FROMLONLAT") && more > 1 && !by_polygon && !from_member {
                center = Some(place(args.at(at + 1), args.at(at + 2))?);
                at += 2;
            } else if is_search
                && is(word, "BYRADIUS")
                && more > 1
                && matches!(form, None | Some((Form::Circle { .. }, _)))
            {
                form = Some(circle(args.at(at + 1), args.at(at + 2))?);
                at += 2;
            } else if is_search && is(word, "BYBOX") && more > 2 && matches!(form, None | Some((Form::Box { .. }, _))) {
                form = Some(rectangle(args.at(at + 1), args.at(at + 2), args.at(at + 3))?);
                at += 3;
            } else if is_search
                && is(word, "BYPOLYGON")
                && more > 1
                && (form.is_none() || by_polygon)
                && center.is_none()
                && !from_member
            {
                let corners = corners(&args.from(at + 1))?;
                at += 1 + 2 * corners.len();
                form = Some((Form::Polygon(corners), 1.0));
            } else {
                return Err(error::common::SYNTAX);
            }
            at += 1;
        }
        if query.target.is_some() && (query.with_distance || query.with_score || query.with_place) {
            return Err(if is_search {
                error::geo::STORE_WITH_GEOSEARCHSTORE
            } else {
                error::geo::STORE_WITH_GEORADIUS
            });
        }
        if is_search {
            let by_polygon = matches!(form, Some((Form::Polygon(_), _)));
            if center.is_none() && !from_member && !by_polygon {
                return Err(error::geo::one_center(args.at(0)));
            }
            query.shape = match (form, center) {
                (None, _) => return Err(error::geo::one_shape(args.at(0))),
                (Some((Form::Polygon(corners), _)), _) => Some(Shape::polygon(corners)),
                (Some((form, unit)), center) => center.map(|center| Shape { form, center, unit }),
            };
        }
        if query.any && query.count.is_none() {
            return Err(error::geo::ANY_NEEDS_COUNT);
        }
        if query.count.is_some() && query.order == Order::Found && !query.any {
            query.order = Order::Nearest;
        }
        Ok(query)
    }

    /// The members inside, in the order and number that are wanted.
    fn find<'z>(&self, zset: &'z Zset) -> Vec<Found<'z>> {
        let Some(shape) = &self.shape else { return Vec::new() };
        let enough = self.count.filter(|_| self.any).unwrap_or(usize::MAX);
        let mut found = Vec::new();
        let measure = shape.ruler();
        for cell in shape.cells() {
            let (from, to) = cell.scores();
            let bound = |value, exclusive| ScoreBound { value, exclusive };
            for (member, score) in zset.range(zset.ranks_by_score(bound(from, false), bound(to, true))) {
                if found.len() >= enough {
                    break;
                }
                let place = place_of(score);
                if let Some(metres) = measure(place) {
                    found.push(Found { member, score, place, distance: metres / shape.unit });
                }
            }
        }
        match self.order {
            Order::Found => {}
            Order::Nearest => found.sort_by(|a, b| a.distance.total_cmp(&b.distance)),
            Order::Farthest => found.sort_by(|a, b| b.distance.total_cmp(&a.distance)),
        }
        found.truncate(self.count.unwrap_or(usize::MAX));
        found
    }

    fn answer(&self, reply: &mut Reply, found: &Found<'_>) {
        let more = [self.with_distance, self.with_score, self.with_place].iter().filter(|with| **with).count();
        if more > 0 {
            reply.array(1 + more);
        }
        match found.member {
            Item::Bytes(bytes) => reply.bulk(bytes),
            Item::Int(n) => reply.bulk_int(n),
            Item::Packed(packed) => reply.bulk(packed.text_in(&mut Default::default())),
        }
        if self.with_distance {
            reply.bulk(distance_text(found.distance).as_bytes());
        }
        if self.with_score {
            reply.integer(found.score as i64);
        }
        if self.with_place {
            reply.array(2);
            reply.double_text(degrees(found.place.longitude).as_bytes());
            reply.double_text(degrees(found.place.latitude).as_bytes());
        }
    }
}

/// A member inside the shape.
struct Found<'z> {
    member: Item<'z>,
    score: f64,
    place: Place,
    /// In the search's unit.
    distance: f64,
}

/// Where a member is; `None` when there is no key.
fn member(zset: Option<&Zset>, name: &[u8]) -> Result<Option<Place>, Error> {
    let Some(zset) = zset else { return Ok(None) };
    zset.score(name).map(|score| Some(place_of(score))).ok_or_else(|| error::geo::no_member(name))
}

fn length(arg: &[u8], not_numeric: Error) -> Result<f64, Error> {
    number::parse_f64(arg).ok_or(not_numeric)
}

fn circle(radius: &[u8], word: &[u8]) -> Result<(Form, f64), Error> {
    let radius = length(radius, error::geo::RADIUS_NOT_NUMERIC)?;
    if radius < 0.0 {
        return Err(error::geo::RADIUS_NEGATIVE);
    }
    Ok((Form::Circle { radius }, unit(word)?))
}

fn rectangle(width: &[u8], height: &[u8], word: &[u8]) -> Result<(Form, f64), Error> {
    let width = length(width, error::geo::WIDTH_NOT_NUMERIC)?;
    let height = length(height, error::geo::HEIGHT_NOT_NUMERIC)?;
    if width < 0.0 || height < 0.0 {
        return Err(error::geo::BOX_NEGATIVE);
    }
    Ok((Form::Box { width, height }, unit(word)?))
}

/// The corners of a polygon: their number, then each.
fn corners(args: &Args<'_>) -> Result<Vec<Place>, Error> {
    let count =
        number::parse_i64(args.at(0)).and_then(|count| i32::try_from(count).ok()).ok_or(error::geo::VERTICES)?;
    if count < 3 || (args.len() - 1) / 2 < count as usize {
        return Err(error::geo::POLYGON);
    }
    (0..count as usize).map(|corner| place(args.at(1 + 2 * corner), args.at(2 + 2 * corner))).collect()
}

fn search(ctx: &mut Context<'_, '_>, verb: Verb) -> Done {
    let args = ctx.args;
    let source = ctx.key(if verb == Verb::SearchStore { 2 } else { 1 });
    let zset = ctx.space.read::<Zset>(&source)?;
    let query = Query::parse(&args, verb, zset)?;
    let found = zset.map_or_else(Vec::new, |zset| query.find(zset));
    let Some(target) = query.target else {
        ctx.reply.array(found.len());
        found.iter().for_each(|found| query.answer(ctx.reply, found));
        return Ok(());
    };
    let limits = &ctx.env.limits;
    let mut result = Zset::new();
    result.prepare(found.len(), 0, limits);
    for Found { member, score, distance, .. } in found {
        result.insert(&member.text(), if query.stores_distance { distance } else { score }, limits);
    }
    let target = ctx.key(target);
    store(ctx, &target, result, if verb == Verb::SearchStore { "geosearchstore" } else { "georadiusstore" });
    Ok(())
}

pub(super) fn geosearch(ctx: &mut Context<'_, '_>) -> Done {
    search(ctx, Verb::Search)
}

pub(super) fn geosearchstore(ctx: &mut Context<'_, '_>) -> Done {
    search(ctx, Verb::SearchStore)
}

pub(super) fn georadius(ctx: &mut Context<'_, '_>) -> Done {
    search(ctx, Verb::Radius { by_member: false, may_store: true })
}

pub(super) fn georadius_ro(ctx: &mut Context<'_, '_>) -> Done {
    search(ctx, Verb::Radius { by_member: false, may_store: false })
}

pub(super) fn georadiusbymember(ctx: &mut Context<'_, '_>) -> Done {
    search(ctx, Verb::Radius { by_member: true, may_store: true })
}

pub(super) fn georadiusbymember_ro(ctx: &mut Context<'_, '_>) -> Done {
    search(ctx, Verb::Radius { by_member: true, may_store: false })
}

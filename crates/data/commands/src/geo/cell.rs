//! The grid: the earth is halved again and again, east from west and north from south.
//!
//! ```text
//!   step 1      01 │ 11        a bit of longitude, then one of latitude, from the greatest halves to the smallest
//!               ───┼───
//!               00 │ 10        26 steps make 52 bits, which a score holds exactly
//! ```

/// A span of degrees.
#[derive(Clone, Copy, Debug)]
pub(super) struct Degrees {
    pub(super) min: f64,
    pub(super) max: f64,
}

impl Degrees {
    pub(super) fn holds(self, value: f64) -> bool {
        (self.min..=self.max).contains(&value)
    }

    /// In which of 2^`step` equal parts a value lies.
    fn part(self, value: f64, step: u8) -> u32 {
        ((value - self.min) / (self.max - self.min) * (1_u64 << step) as f64) as u32
    }

    /// Where a part begins.
    fn edge(self, part: u32, step: u8) -> f64 {
        self.min + f64::from(part) / (1_u64 << step) as f64 * (self.max - self.min)
    }

    fn clamp(self, value: f64) -> f64 {
        value.clamp(self.min, self.max)
    }
}

pub(super) const LONGITUDES: Degrees = Degrees { min: -180.0, max: 180.0 };
/// Those of the Mercator projection: there is no grid at the poles.
pub(super) const LATITUDES: Degrees = Degrees { min: -85.051_128_78, max: 85.051_128_78 };
/// Those of the geohashes that other programs know.
const ALL_LATITUDES: Degrees = Degrees { min: -90.0, max: 90.0 };

/// The steps of a member's cell.
const FINEST: u8 = 26;

#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Place {
    pub(super) longitude: f64,
    pub(super) latitude: f64,
}

/// What a cell covers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Area {
    pub(super) longitude: Degrees,
    pub(super) latitude: Degrees,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Cell {
    bits: u64,
    step: u8,
}

impl Cell {
    /// The cell of a place after so many halvings.
    pub(super) fn around(place: Place, step: u8) -> Self {
        Self::within(place, step, LATITUDES)
    }

    fn within(place: Place, step: u8, latitudes: Degrees) -> Self {
        let (x, y) = (LONGITUDES.part(place.longitude, step), latitudes.part(place.latitude, step));
        Self { bits: spread(x) << 1 | spread(y), step }
    }

    /// The finest cell of a place: its bits are the score of a member there.
    pub(super) fn finest(place: Place) -> u64 {
        Self::around(place, FINEST).bits
    }

    pub(super) fn of_score(score: f64) -> Self {
        Self { bits: score as u64, step: FINEST }
    }

    /// The eleven letters by which other programs know a place.
    pub(super) fn letters(place: Place) -> [u8; 11] {
        const ALPHABET: &[u8; 32] = b"0123456789bcdefghjkmnpqrstuvwxyz";
        let bits = Self::within(place, FINEST, ALL_LATITUDES).bits;
        // The last one has no bits left.
        std::array::from_fn(|at| if at == 10 { ALPHABET[0] } else { ALPHABET[(bits >> (47 - 5 * at)) as usize & 31] })
    }

    pub(super) fn area(self) -> Area {
        let (x, y) = (gather(self.bits >> 1), gather(self.bits));
        let span = |degrees: Degrees, part: u32| Degrees {
            min: degrees.edge(part, self.step),
            max: degrees.edge(part.wrapping_add(1), self.step),
        };
        Area { longitude: span(LONGITUDES, x), latitude: span(LATITUDES, y) }
    }

    pub(super) fn center(self) -> Place {
        let Area { longitude, latitude } = self.area();
        Place {
            longitude: LONGITUDES.clamp((longitude.min + longitude.max) / 2.0),
            latitude: LATITUDES.clamp((latitude.min + latitude.max) / 2.0),
        }
    }

    /// The cell so many steps to the east and to the north. The grid has no end: behind its last column comes the first.
    pub(super) fn neighbour(self, east: i32, north: i32) -> Self {
        let mask = ((1_u64 << self.step) - 1) as u32;
        let (x, y) = (gather(self.bits >> 1), gather(self.bits));
        let (x, y) = (x.wrapping_add_signed(east) & mask, y.wrapping_add_signed(north) & mask);
        Self { bits: spread(x) << 1 | spread(y), ..self }
    }

    /// The scores of all members inside: from the first, up to the second.
    pub(super) fn scores(self) -> (f64, f64) {
        let shift = 2 * (FINEST - self.step);
        ((self.bits << shift) as f64, ((self.bits + 1) << shift) as f64)
    }
}

/// Puts each bit of a number at twice its place.
fn spread(number: u32) -> u64 {
    let mut bits = u64::from(number);
    bits = (bits | bits << 16) & 0x0000_FFFF_0000_FFFF;
    bits = (bits | bits << 8) & 0x00FF_00FF_00FF_00FF;
    bits = (bits | bits << 4) & 0x0F0F_0F0F_0F0F_0F0F;
    bits = (bits | bits << 2) & 0x3333_3333_3333_3333;
    (bits | bits << 1) & 0x5555_5555_5555_5555
}

/// Takes every second bit, from the lowest on.
fn gather(bits: u64) -> u32 {
    let mut bits = bits & 0x5555_5555_5555_5555;
    bits = (bits | bits >> 1) & 0x3333_3333_3333_3333;
    bits = (bits | bits >> 2) & 0x0F0F_0F0F_0F0F_0F0F;
    bits = (bits | bits >> 4) & 0x00FF_00FF_00FF_00FF;
    bits = (bits | bits >> 8) & 0x0000_FFFF_0000_FFFF;
    (bits | bits >> 16) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    const PALERMO: Place = Place { longitude: 13.361_389, latitude: 38.115_556 };

    #[test]
    fn a_place_is_known_by_its_score_and_its_letters() {
        assert_eq!(Cell::finest(PALERMO), 3_479_099_956_230_698);
        assert_eq!(&Cell::letters(Cell::of_score(3_479_099_956_230_698.0).center()), b"sqc8b49rny0");
    }

    #[test]
    fn neighbours_meet_and_the_grid_has_no_end() {
        for step in [1, 5, 26] {
            let cell = Cell::around(PALERMO, step);
            assert_eq!(cell.neighbour(1, -1).neighbour(-1, 1), cell);
            let (here, east) = (cell.area(), cell.neighbour(1, 0).area());
            assert!(here.longitude.max == east.longitude.min || step == 1);
        }
        let last = Cell::around(Place { longitude: 179.9, latitude: 0.0 }, 5);
        assert_eq!(last.neighbour(1, 0), Cell::around(Place { longitude: -179.9, latitude: 0.0 }, 5));
    }

    #[test]
    fn every_place_lies_in_its_cells() {
        let mut bits = 1_u64;
        for _ in 0..2000 {
            bits = bits.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let part = |shift: u32| f64::from((bits >> shift) as u16) / 65_536.0;
            let place = Place { longitude: part(16) * 360.0 - 180.0, latitude: part(40) * 170.0 - 85.0 };
            for step in 1..=FINEST {
                let cell = Cell::around(place, step);
                let area = cell.area();
                assert!(
                    area.longitude.holds(place.longitude) && area.latitude.holds(place.latitude),
                    "{place:?} {step}"
                );
                let (from, to) = cell.scores();
                assert!((from..to).contains(&(Cell::finest(place) as f64)));
            }
        }
    }
}

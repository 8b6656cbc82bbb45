//! Places and shows the tiles of the sensors on a program's card.

use egui::{Rect, pos2, vec2};
use twinboard_configuration::system::Command;

use super::{NodeCard, ShownSensor};
use crate::gui::boards::sensor::{SensorFace, TextSizes};
use crate::gui::map::canvas::{Canvas, take_top};
use crate::gui::map::line::Line;
use crate::gui::map::look::{Detail, Look};
use crate::gui::style::text::{how_many, times};
use crate::gui::style::tokens::space;

impl NodeCard {
    /// The indexes of the program's own sensors, and of those that it receives.
    pub(super) fn own_and_received(&self) -> (Vec<usize>, Vec<usize>) {
        (0..self.sensors.len()).partition(|index| self.sensors[*index].state.of.is_none())
    }

    /// The places of the sensors, from the top of `room` down: first the rows of the program's own
    /// sensors, and then those of the received ones. A low diagram, and a low card with
    /// settings for a projector, has all in the order of their places.
    pub(super) fn sensor_places(&self, mut room: Rect, look: Look) -> Vec<Rect> {
        if self.are_sensors_folded(look) {
            return Vec::new();
        }
        let (mut own, mut others) = self.own_and_received();
        let has_settings = self.lines.iter().any(|line| matches!(line, Line::Settings(_)));
        if (look.is_diagram() || has_settings && !look.sizes.is_touch())
            && look.detail == Detail::Compact
        {
            own.append(&mut others);
            own.sort_by_key(|index| self.sensors[*index].state.place);
        }
        // The lines of text in each sensor: name and state share one, or have two, and the note is a third.
        let (own_lines, other_lines) = match look.detail {
            Detail::Full if others.is_empty() => (3, 2),
            Detail::Full => (2, 2),
            Detail::Brief => (2, 1),
            _ => (1, 1),
        };
        // The program's own sensors are buttons, and so at least as high as a target.
        let own_height = (SensorFace::height(look.sizes, own_lines) + 2.0).max(look.sizes.target);
        let other_height = SensorFace::height(look.sizes, other_lines);
        let mut places = vec![Rect::ZERO; self.sensors.len()];
        for (group, lines, height) in
            [(own, own_lines, own_height), (others, other_lines, other_height)]
        {
            let least =
                |index: &usize| SensorFace::width(&self.sensors[*index].state, look.sizes, lines);
            let mut indexes = group.iter();
            for widths in rows(&group.iter().map(least).collect::<Vec<_>>(), room.width()) {
                let mut corner = pos2(room.left(), take_top(&mut room, height + space::XS).top());
                for (width, index) in widths.into_iter().zip(indexes.by_ref()) {
                    places[*index] = Rect::from_min_size(corner, vec2(width, height));
                    corner.x += width + space::XS;
                }
            }
        }
        places
    }

    /// Shows the sensors from the top of `room` down, and returns their lower edge.
    pub(super) fn show_sensors(&self, canvas: &mut Canvas<'_>, room: Rect) -> f32 {
        let mut tiles: Vec<_> =
            self.sensors.iter().zip(self.sensor_places(room, canvas.look)).collect();
        // The Tab key follows this order.
        tiles.sort_by(|(_, one), (_, other)| {
            one.top().total_cmp(&other.top()).then(one.left().total_cmp(&other.left()))
        });
        for (sensor, place) in &tiles {
            self.show_sensor(canvas, sensor, *place, None);
        }
        tiles.last().map_or(room.top(), |(_, last)| last.bottom())
    }

    /// A click is the same as in the program's own window. If the program does not run, it selects the program.
    pub(super) fn show_sensor(
        &self,
        canvas: &mut Canvas<'_>,
        shown: &ShownSensor,
        rect: Rect,
        text_sizes: Option<TextSizes>,
    ) {
        let ShownSensor { state: sensor, old_since, accuracy, has_newer_event } = shown;
        let face = SensorFace {
            sensor,
            clock: &canvas.cx.clock,
            old_since: *old_since,
            accuracy,
            runs: self.runs,
            has_newer_event: *has_newer_event,
            sizes: canvas.look.sizes,
            text_sizes,
        };
        let label = face.label_in(&self.name);
        if !face.show(canvas.ui, canvas.id(&self.part).with(&sensor.name), rect, &label).clicked() {
            return;
        }
        if self.runs {
            canvas
                .outbox
                .send(Command::Toggle { program: self.id.clone(), sensor: sensor.name.clone() });
        } else {
            canvas.clicked = Some(self.part.clone());
        }
    }
}

/// The widths of tiles with these `least` widths, in as few rows as possible. They are all equal,
/// unless that would take more rows.
fn rows(least: &[f32], width: f32) -> Vec<Vec<f32>> {
    let used = |row: &[f32]| row.iter().map(|tile| tile + space::XS).sum::<f32>();
    let mut packed: Vec<Vec<f32>> = Vec::new();
    for &tile in least {
        match packed.last_mut() {
            Some(row) if used(row) + tile <= width => row.push(tile),
            _ => packed.push(vec![tile]),
        }
    }
    let widest = least.iter().copied().fold(0.0, f32::max);
    let equal_rows = least.len().div_ceil(how_many(width + space::XS, widest + space::XS));
    if equal_rows <= packed.len() {
        let columns = least.len().div_ceil(equal_rows.max(1)).max(1);
        let each = (width + space::XS) / times(columns) - space::XS;
        return least.chunks(columns).map(|row| vec![each; row.len()]).collect();
    }
    for row in &mut packed {
        let more = (width + space::XS - used(row)) / times(row.len());
        for tile in row {
            *tile += more;
        }
    }
    packed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_long_name_does_not_widen_the_other_tiles() {
        assert_eq!(rows(&[30.0; 5], 128.0), [vec![40.0; 3], vec![40.0; 2]]);
        assert_eq!(rows(&[120.0, 30.0, 30.0, 30.0], 128.0), [vec![128.0], vec![40.0; 3]]);
        assert!(rows(&[], 128.0).is_empty());
    }
}

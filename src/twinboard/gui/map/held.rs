//! Paints the packets that cables with the fault `Hold` keep back: a dot on the cable's line for
//! the first packet of each direction. [Slow motion](crate::gui::panels::slow_motion) releases them.

use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::Packet;

use super::Request;
use super::canvas::Canvas;
use super::routes::Routes;
use super::scene::DOT;
use crate::gui::style::theme::packet_colour;

/// The part of its line after which a packet waits. The card of a bridge covers the middle.
const WAITING_PLACE: f32 = 0.25;

pub(super) fn show(canvas: &mut Canvas<'_>, routes: &Routes) {
    let cx = canvas.cx;
    for cable in cx.cables.iter().filter(|cable| cable.is_holding()) {
        let Some(route) = routes.get(&cable.name) else { continue };
        for direction in [Direction::Out, Direction::In] {
            let mut held =
                cx.lab.held.iter().filter(|packet| packet.connection.cable == cable.name);
            let Some(first) = held.find(|packet| packet.direction == direction) else { continue };
            let colour = packet_colour(canvas.palette, first.packet().map(Packet::kind));
            if canvas.packet(route.place_of_packet(direction, WAITING_PLACE), DOT, colour, false) {
                canvas.request = Some(Request::ShowHandshake);
            }
        }
    }
}

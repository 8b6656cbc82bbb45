//! The look of all windows: colours, sizes, fonts, and how a text is fitted into its place.

pub(super) mod text;
pub(super) mod theme;
pub(super) mod tokens;

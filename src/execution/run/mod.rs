//! What can be done with a system: play its script, test brokers and clients against failures,
//! explore random schedules of faults, go back in simulated time, play lessons, and compare two
//! runs. Each of these drives a [`world`](crate::world) and reads its trace.

#[cfg(test)]
mod defect_tests;
#[cfg(test)]
mod ending_tests;
#[cfg(test)]
mod experiment_tests;
pub mod explore;
pub mod lesson;
pub mod loaded_lesson;
pub mod matrix;
pub mod player;
#[cfg(all(test, feature = "live", target_os = "linux"))]
mod real_mosquitto;
pub mod restore_causes;
pub mod restore_losses;
pub mod script;
pub mod slices;
pub mod spec;
pub mod story;
#[cfg(test)]
mod teacher_tests;
#[cfg(test)]
mod tests;
pub mod timeline;
pub mod trials;

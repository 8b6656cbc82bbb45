//! This crate's part of what only [released](twinboard_configuration::compat) programs and stored files need.

#[cfg(feature = "live")]
pub(crate) mod data_folders;
#[cfg(feature = "live")]
pub(crate) mod log_filter;
#[cfg(feature = "live")]
pub(crate) mod site_pages;

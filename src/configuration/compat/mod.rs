//! What exists only because released programs and stored files must keep working. `assets/manual/contributing.md` states
//! these two promises.
//!
//! A released struct or enum cannot get a field or a variant. So the rest of the code uses other types, and this module
//! translates between them and the released ones. It may import every module of its crate, and every module may import it.
//! The higher crates have a `compat` of their own.
//!
//! *Released* means part of the public Rust API, or of a file format, of a published version.

pub(crate) mod paths;

//! How the structs of the resource are declared, read from JSON and described. Nothing here knows a
//! field of the resource.

pub(crate) mod audit;
pub(crate) mod declaration;
pub(crate) mod field;
pub(crate) mod fields;
pub(crate) mod own;
pub(crate) mod path;
pub(crate) mod raw;
pub(crate) mod scalar;
pub(crate) mod schema;
pub(crate) mod shape;

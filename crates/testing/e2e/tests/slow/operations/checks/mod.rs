//! What must hold of a deployment, whichever steps came before.

pub mod archive;
pub mod data;
pub mod health;
pub mod index;
pub mod resources;
pub mod status;

mod files;
mod groups;
mod maintenance;
mod model;
mod recovery;
mod rollback;
mod safety;
mod scenes;

mod files;
mod maintenance;
mod model;
mod rollback;
mod safety;
mod scenes;

mod files;
mod maintenance;
mod model;
mod safety;
mod scenes;

mod files;
mod model;
mod safety;
mod scenes;

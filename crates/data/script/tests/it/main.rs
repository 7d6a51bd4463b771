mod host;
mod libraries;
mod limits;
mod peer;
mod replies;
mod scripts;
mod usage;

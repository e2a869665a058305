//! Between two sites. For each direction a `courier` takes `parcel`s out of the logs and sends them in `message`s, at the `pace` that the
//! link allows. A `porter` at the other end puts them into the logs there and answers. `post` carries both over zenoh.

pub mod courier;
pub mod message;
mod pace;
pub mod parcel;
pub mod porter;
pub mod post;
mod track;

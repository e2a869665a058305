//! Fuzzes what clients send to an ingress: frames and lines, over Unix sockets, in datagrams and in
//! the Ethernet frames AF_XDP hands over.

mod ethernet;
mod frames;
mod line_generator;
mod lines;
mod outcome;
mod pieces;
mod transports;

pub use frames::run as frames;
pub use line_generator::WORDS;
pub use lines::run as lines;

/// InfluxDB's own example and the rest of the grammar. They also serve as seeds for structured
/// generation.
pub fn line_seeds() -> Vec<Vec<u8>> {
    let text = "m,host=a,region=b\\ c usage=1.5,n=3i,u=7u,ok=t,text=\"a \\\"b\\\"\" 1700000000000000000\n\
                # comment\n\nm f=1\r\ntemp,point=oven celsius=180\n";
    crate::input::noise_seeds().into_iter().chain([text.as_bytes().to_vec()]).collect()
}

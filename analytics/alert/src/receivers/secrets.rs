//! Keeps a receiver's secrets out of its errors. Servers like to repeat the request in their reply,
//! as in "Cannot POST /hooks/SECRET", and errors reach the log and `/health`.

use url::form_urlencoded;

use crate::rules::Endpoint;

/// Shorter pieces of a URL or a header are ordinary words, such as `api` or `Basic`.
const MIN_PIECE_BYTES: usize = 6;

#[derive(Default)]
pub(super) struct Secrets(Vec<String>);

impl Secrets {
    /// The path and the query of the URL, the values of the headers, and their pieces.
    pub fn of(endpoint: &Endpoint) -> Self {
        let path = endpoint.url.path_and_query().map_or("", |path| path.as_str());
        let headers = endpoint.headers.iter().filter_map(|(_, value)| value.to_str().ok());

        let mut secrets = Self::default();
        for whole in headers.chain([path]).filter(|whole| *whole != "/") {
            secrets.add(whole);
            for piece in whole
                .split(['/', '?', '&', '=', ' '])
                .filter(|piece| piece.len() >= MIN_PIECE_BYTES)
            {
                secrets.add(piece);
                form_urlencoded::parse(piece.as_bytes())
                    .for_each(|(decoded, _)| secrets.add(&decoded));
            }
        }
        secrets
    }

    pub fn add(&mut self, secret: &str) {
        if !secret.is_empty() {
            // A request has it encoded, and encoders differ in these two characters.
            let encoded: String = form_urlencoded::byte_serialize(secret.as_bytes()).collect();
            let with_tilde = encoded.replace("%7E", "~");
            self.0.extend([secret.to_owned(), with_tilde.replace('+', "%20"), with_tilde, encoded]);
            // A piece that was replaced first would leave the rest of its whole.
            self.0.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        }
    }

    pub fn hide_in(&self, text: &str) -> String {
        self.0.iter().fold(text.to_owned(), |text, secret| text.replace(secret, "…"))
    }
}

//! Hides private keys and passwords in the lines that errors quote, since errors end up in logs.
//!
//! A secret is the `<value>` of a *pair* of name and value: a property or a variable. All such
//! values are hidden, except for paths, because the error may be that the name is misspelt. The
//! XML parser is not used, because the error may also be that the file is not well-formed.

/// These beginnings of a value stay visible. The rest of a PKCS #11 URI may hold a PIN.
const VISIBLE_SCHEMES: [&str; 2] = ["data:,", "pkcs11:"];

/// A value with one of these endings is taken as a path that lacks its `file:`.
const FILE_EXTENSIONS: [&str; 3] = [".pem", ".p7s", ".smime"];

/// The document with a `*` for each character of a secret, so that lines and columns stay.
pub(super) fn hide_secrets(source: &str) -> String {
    let mut pieces = source.split('<');
    let mut shown = pieces.next().unwrap_or_default().to_owned();
    let mut is_in_pair = false;
    let mut is_in_value = false;

    // A piece is a tag without its `<`, and the text up to the next tag.
    for piece in pieces {
        shown.push('<');
        let is_start_tag = !piece.starts_with('/');
        match local_name(piece) {
            // DDS-XML has each pair in an <element>, and Fast DDS has all in <properties>.
            "element" | "properties" => {
                is_in_pair = is_start_tag;
                is_in_value = false;
                shown += piece;
            }
            "value" if is_in_pair && is_start_tag => {
                let (tag, text) = piece.split_at(piece.find('>').map_or(0, |end| end + 1));
                is_in_value = !tag.ends_with("/>");
                shown += tag;
                shown += &hide_value(text);
            }
            "value" => {
                is_in_value = false;
                shown += piece;
            }
            // The value goes on after a comment, in CDATA, or after a `<` that is not escaped.
            _ if is_in_value => shown += &asterisks(piece),
            _ => shown += piece,
        }
    }
    shown
}

/// The name of the start or end tag that `piece` begins with, without the prefix of a namespace.
fn local_name(piece: &str) -> &str {
    let tag = piece.trim_start_matches('/');
    let name = tag.split(|c: char| c == '>' || c.is_whitespace()).next().unwrap_or_default();
    name.rsplit(':').next().unwrap_or_default()
}

fn hide_value(text: &str) -> String {
    if let Some(scheme) = VISIBLE_SCHEMES.iter().find(|scheme| text.starts_with(**scheme)) {
        return format!("{scheme}{}", asterisks(&text[scheme.len()..]));
    }
    let is_path = text.starts_with("file:")
        || FILE_EXTENSIONS.iter().any(|extension| text.ends_with(extension));
    if is_path { text.to_owned() } else { asterisks(text) }
}

fn asterisks(text: &str) -> String {
    text.chars().map(|c| if matches!(c, '\n' | '\r') { c } else { '*' }).collect()
}
